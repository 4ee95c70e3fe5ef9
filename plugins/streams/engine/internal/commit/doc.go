// Package commit completes a stream's write batches in submission order and wakes the goroutines that wait for them.
//
// A store reports each batch from a goroutine of its choice, possibly while the stream is locked. The [Queue] turns
// these reports into ordered calls of one handler, on one of the [Workers] that all queues share, or in the
// submitter's turn.
package commit
