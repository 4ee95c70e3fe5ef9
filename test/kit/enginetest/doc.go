// Package enginetest checks that the batches which an engine writes are the complete record of its state. A [Store]
// keeps the command log of a test, which is the batches that were committed. [Close] replays it into a second engine,
// and feeds it batch by batch to a follower, which is promoted on the way and at the end.
package enginetest
