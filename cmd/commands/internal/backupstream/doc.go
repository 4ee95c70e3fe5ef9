// Package backupstream takes one stream out of a backup, and turns it into the archive of `nats stream backup`.
// JetStream's restore then creates it like any new stream, with a new ID. So a cluster does not take it for the one
// that it has deleted.
//
// Only the engine knows how a stream is stored. So this package presents the stream's part of the backup as a store,
// and opens an engine on that. The store reads the records in place, and keeps changes in memory. Changes come from a
// replica's Raft log, which may hold acknowledged messages that its message log lacks.
package backupstream
