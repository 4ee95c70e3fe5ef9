// Package natsstore reads the JetStream directory of nats-server 2.10 to 2.15. It never writes to it.
//
// The layout below the directory is:
//
//	ACCOUNT/streams/STREAM/meta.inf, meta.sum     the configuration as JSON, and its checksum
//	ACCOUNT/streams/STREAM/msgs/N.blk             a block of records: messages, erased messages and tombstones
//	ACCOUNT/streams/STREAM/msgs/index.db          the sequences and deletions of all blocks; may be stale or missing
//	ACCOUNT/streams/STREAM/sources.db             how far each source has been copied
//	ACCOUNT/streams/STREAM/obs/CONSUMER/meta.inf  a consumer's configuration, beside its state in o.dat
//	SYSTEM_ACCOUNT/_js_/                          the Raft logs of a clustered server
//	SYSTEM_ACCOUNT/_js_/_meta_/                   the meta group: a log in the form of a stream, and its snapshots
//
// In an encrypted store, meta.key and N.key hold the keys of the files beside them.
//
// [List] finds the streams, [Location.Read] checks one and works out which records are live, and [Stream.Messages]
// returns those. One block is in memory at a time. [Listing.ReadMeta] replays the meta group, which alone knows the
// streams and consumers that live in memory.
package natsstore
