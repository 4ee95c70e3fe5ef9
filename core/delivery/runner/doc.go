// Package runner holds the current transform pipeline of a server, and runs it for streams and other services.
//
// A [Runner] owns the pipeline and the limits on blocking calls. The sources of package delivery acquire the pipeline
// for each batch, and call their own hooks. A service has no source for the messages that it stores or reads, so it
// uses the [Delegate] of their account.
//
// The package calls back only through [Host]. No lock is held while a transform runs.
package runner
