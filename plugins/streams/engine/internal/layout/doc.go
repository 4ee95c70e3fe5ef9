// Package layout defines the log IDs, log labels and document keys that a stream occupies in its store. All of them
// are part of the stored format.
//
// With the stream ID in hexadecimal, the documents are:
//
//	s/<id>          the stream's name and settings
//	r/<id>          the same for a replicated stream, which a server without replication must not serve
//	k/<id>          a replicated stream's latest state check
//	c/<id>/<name>   one consumer's settings
//	g/<id>/<name>   the Raft state of a replica, which its group writes
//	m/<id>          present in both stores while the stream moves between them
//
// A log ID is the stream ID followed by one byte for the [Log].
package layout
