// Package disk is the file driver's interface to a file system: a directory whose files are read and written at
// offsets, and the syncs that make both durable.
//
// It lets tests run the driver on a disk that loses power, fails or fills up (package faulty). All file access of the
// driver goes through it.
package disk
