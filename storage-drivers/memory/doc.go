// Package memory is the storage driver that keeps everything in memory. Its data is lost when the process exits.
//
// A log's records are packed in chunks, with 26 bytes of header and index each, instead of being separate objects. A
// record removed from the middle is only marked, and its chunk is repacked once half of it is removed. A truncation
// frees whole chunks. The submitting goroutine applies a batch under the store's lock, so it is done when Submit
// returns. Readers copy at most a chunk at a time, which bounds a writer's wait.
//
// Chunks are prefaulted on another goroutine, since first touches dominate a writer's time. They ask for huge pages,
// which are much cheaper to free, although a virtual machine that has returned them to its host takes longer to fault
// them in.
package memory
