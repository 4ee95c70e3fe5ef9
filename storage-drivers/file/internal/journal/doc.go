// Package journal is the write-ahead log of a store: a ring of files that are written in order and reused, so that a
// sync writes only data blocks and no metadata.
//
// The unit of writing is a group: a header, frames, and zeros up to a page boundary. Until it is synced, the last group
// can take more frames; see [Ring.Append]. After that, its pages are not written again until the file is free.
//
// The groups of an epoch form a chain: each header has the epoch, the group's number and the checksum of the previous
// header, so that stale content of a file is never taken for a successor. It also has the number of the last group that
// was durable when it was written, which tells damage apart from a write that a power loss interrupted.
//
// A replay does not depend on one file being durable before the next is written: it ends at the first missing group,
// and the later groups say whether that one had been durable. It does depend on the header of a file being durable
// before a file switch names it. A ring whose writer must not wait (Ring.Unhurried) therefore prepares the next file
// ahead; see switch.go.
//
// Only one goroutine writes at a time: the one that commits. Release, Fail and PendingSync.Run may be called from any.
package journal
