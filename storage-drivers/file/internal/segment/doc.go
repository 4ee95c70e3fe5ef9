// Package segment stores the records of a log in files.
//
// A [Segment] is one generation of a file: records in ascending sequence, with an in-memory index. Its tail is buffered
// in memory until it is written in the background. Index blocks between the records list the lengths of the entries
// before them, so that opening a store reads no records. A large sealed segment does not keep its index in memory, but
// loads pieces of it into the server's cache; see offsets.go.
//
// [Files] manages the directory: the open files, and the spare ones that later segments overwrite. Each generation of a
// file has a random ID, [Head.Life], which salts every checksum, so that stale content is never taken for a record.
package segment
