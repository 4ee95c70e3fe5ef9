// Package meta runs the meta group: the consensus group of all JetStream servers, which records the servers and
// assigns streams to them.
//
// An [Assignment] says what is wanted; a stream's own group says what is. The stream's leader closes the gap and
// reports that with [Cluster.Converged]. It also keeps a copy of its consumers' definitions here. A server deletes a
// stream's data only when a committed change tells it to; data that the cluster has never assigned is kept.
//
// Every change is decided by the leader, one at a time, and takes effect in memory when it is committed. The methods
// that change something may be called on any server: they forward to the leader, and return when the change is visible
// locally.
//
// Servers also send each other their status and usage whenever these change, outside the log. The status drives the
// bootstrap and joining. usage.go describes the numbers in the usage.
//
// A server that joins over a leaf node connection is an observer: it replicates the group and holds streams, but does
// not vote.
//
// The stored documents are JSON:
//
//	meta/cluster           the format level, the revision, and the series of stream IDs
//	meta/server/<name>     one server, or the record of its removal
//	meta/stream/<id>       one assignment or tombstone
//	meta/store/<name>      the owner of a shared store
//	meta/deployment/<key>  one deployed transform
//	meta/consumer/<id>     the version of a stream's consumers
//	meta/consumer/<id>/<h> the definition of one consumer, by the hash of its name
//	meta-identity          not replicated: the cluster ID of this server, or its promise during a bootstrap
//
// Stream IDs are numbered, so an ID without an assignment shows a deletion; see series. A tombstone for each stream
// would grow without a limit; only adopted streams, whose IDs are random, leave one.
//
// Lock order: Cluster.moving, then Cluster.deciding or bootstrap.mu, then Cluster.mu. Callbacks run without any of
// them, except that a [Precondition] runs under Cluster.deciding, and the size of a led stream is read under
// Cluster.mu.
package meta
