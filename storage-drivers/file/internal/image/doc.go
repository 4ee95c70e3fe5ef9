// Package image is the in-memory state of a store as of its last journal group: the logs with the indexes of their
// segments, and the documents.
//
// Groups are applied in order, by the same code during operation and recovery. Their records stay in memory until they
// are written to their segments in the background. A [Capture] is a snapshot of the image between two groups. Once all
// segments that it lists are written and synced, its encoding replaces the journal up to that point.
//
// Readers hold the lock while they locate records and copy those that are in memory. They read files without it. A file
// is not reused until its readers are done.
package image
