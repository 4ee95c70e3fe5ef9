// Package standin joins the two calls of a transform for a marker. The first ends where it reads the payload, and the
// second gets an empty object in its place. A runtime leaves out the counts and log lines that the first has had.
package standin
