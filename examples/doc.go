// Package examples holds the sources of those examples that "trellis plugin new" begins
// projects with. Each folder below is an example by itself. The tests here build and run the programs among them.
package examples
