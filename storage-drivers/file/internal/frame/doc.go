// Package frame encodes batches and records for the disk.
//
// A frame is one batch in the journal; see [Append] and [Reader]. A record has the same encoding in a frame and in a
// segment, apart from the salt that a segment mixes into its checksum, so moving it to a segment is a plain copy.
//
// All numbers are little-endian.
package frame
