// Package intake holds what all routes into a stream share: pooled write batches, the window that bounds uncommitted
// writes, subject mappings, the retries that a stream with no_ack gets, and the settings of a stream while it is
// filled.
package intake
