// Package file is the storage driver that keeps a store in files of a directory.
//
// What is submitted goes into groups, and each group with one write and one sync into the journal (package journal); then
// it is applied to the image in memory (package image), which readers see, and done. Large rows of records
// go into their segment at once, and the journal tells where they are. Behind that, off
// the way of who waits, the image writes the records into segments, a file per log and stretch (package segment), and
// checkpoints (package checkpoint) say how far the segments stand for the journal, whose files are then
// written again. README.md tells the format byte by byte.
//
// The keeper goroutine makes the checkpoints and gives space back: it compacts segments, removes spare files and shrinks
// the journal. Under a size limit, writers wait for it; see budget.go.
//
// After any error of the disk nothing is acknowledged any more, and reads go on from the image. Reopen does
// what an opening does: it takes the last checkpoint and what the journal holds after it up to
// the last group that was done, and begins a new epoch with a checkpoint of its own, so that nothing an
// earlier epoch may have left in the journal is ever looked at again.
package file
