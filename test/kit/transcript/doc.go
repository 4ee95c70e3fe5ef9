// Package transcript records what is written to it, so that a test can wait for a piece of output without polling.
// Tests pass it as standard error or as the destination of a log.
package transcript
