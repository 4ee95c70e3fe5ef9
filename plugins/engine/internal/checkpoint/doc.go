// Package checkpoint writes and reads a stream's checkpoint log, a compact copy of its index that spares a restart
// from reading every message.
//
// The log is written incrementally, in the same storage batches as the messages. It holds chunks, each with the
// subject IDs and sizes of a range of sequences; the names of those subject IDs; and the sequences removed since. When
// most of the log is obsolete, its oldest live parts are rewritten at the end and the start is truncated.
//
// The messages are authoritative. A log that does not match them is dropped, and the index is rebuilt from them.
// Small and volatile streams have no such log.
//
// # Format
//
// A record is a list of sections. A section is one byte for its kind, followed by varints, and ends with a zero:
//
//	chunk    first and last sequence, then per message: subject ID, size<<2 | header<<1 | gap, [sequences skipped]
//	names    per subject: ID, length-prefixed name
//	page     like names, but complete for one page of 1,024 subject IDs
//	removed  per range: first sequence minus the previous range's last, last minus first
package checkpoint
