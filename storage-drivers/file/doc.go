// Package file is the storage driver that keeps a store in the files of a directory.
//
// Submitted batches are collected into groups. Each group is committed to the write-ahead journal with one write and
// one sync (package journal), applied to the in-memory image that readers see (package image), and then acknowledged.
// Large appends are stored out of line: their records go straight to a segment, and the journal holds only their
// location.
//
// In the background, the image writes the other records to segment files, each of which holds a range of one log
// (package segment). A checkpoint (package checkpoint) records up to which journal position the segments are complete,
// so that the journal files before it can be reused. README.md specifies the format.
//
// The maintainer goroutine writes the checkpoints and reclaims space: it compacts segments, removes spare files and
// shrinks the journal. Under a size limit, writers wait for it; see budget.go.
//
// After any disk error the store acknowledges nothing more, and serves reads from the image. Reopen recovers as Open
// does: it loads the last checkpoint and replays the journal up to the last completed group. It then begins a new epoch
// with its own checkpoint, so that nothing an earlier epoch left in the journal is read again.
package file
