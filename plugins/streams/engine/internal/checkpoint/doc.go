// Package checkpoint writes and reads a stream's checkpoint log, a compact copy of its index that spares a restart
// from reading every message.
//
// The log is written incrementally, in the same storage batches as the messages. It holds chunks, each with the
// subject IDs and sizes of a range of sequences; the names of those subject IDs; and the sequences removed since. When
// most of the log is obsolete, its oldest live parts are rewritten at the end and the start is truncated.
//
// Old messages move from chunks to extents. An extent is a summary and some pages, each a record of its own. A restart
// reads only the summary, and the index loads the pages on demand. These records stay where they are: compaction moves
// only the entry that points to them, and removes the obsolete records around them. An extent that has lost many
// messages is written again, together with its small neighbours.
//
// The messages are authoritative. A log that does not match them is dropped, and the index is rebuilt from them.
// Small and volatile streams have no such log.
//
// # Format
//
// A record that begins with the byte 6 is a summary or a page, which package index specifies. Any other is a list of
// sections. A section is one byte for its kind, followed by varints. All but the last kind end with a zero:
//
//	chunk    first and last sequence, then per message: subject ID, size<<2 | header<<1 | gap, [sequences skipped]
//	names    per subject: ID, length-prefixed name
//	page     like names, but complete for one page of 1,024 subject IDs
//	removed  per range: first sequence minus the previous range's last, last minus first
//	extent   first and last sequence, record of the summary, number of pages after it; record 0: the range is empty
//
// From the first extent on, a list of sections has a header of two varints: the record from which a restart must read,
// and the sequence up to which extents replace the chunks. A restart takes them from the last record.
//
// # Design
//
//   - Extents share the log with the chunks, so they are created, copied and dropped with it. A release that does not
//     know them finds the log malformed, drops it and reads the messages.
//   - A busy stream writes only full extents, which spares a queue that stays shorter all of this work.
package checkpoint
