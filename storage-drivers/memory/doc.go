// Package memory is the storage driver that keeps everything in memory: lost with
// the process, and otherwise a store like any other.
//
// The records of a log lie packed in chunks, with 26 bytes of header and index each, and not
// in objects of their own. What is removed in the
// middle is marked until half of its chunk is gone, which is then packed anew; what is
// truncated takes its chunks along. A batch is applied by the goroutine that submits it,
// under one lock of the store, and is done when Submit returns. Readers copy out a chunk at a
// time, so that a writer never waits for more than that.
//
// Chunks are prefaulted on another goroutine, since first touches dominate a writer's time. They ask for huge pages,
// which are much cheaper to free, although a virtual machine that has returned them to its host takes longer to fault
// them in.
package memory
