// Package changeover imports the JetStream directory of nats-server when a server starts on it.
//
// [Inspect] looks at the directory and writes nothing. If it returns a [Plan], [Plan.Claim] creates the import record,
// which lets the file store open beside the old data, and [Plan.Run] imports.
//
// The record, a file in the store directory, makes the import happen once. It is written before the first stream, with
// the IDs of all streams that the import owns, and again when all of them are durable. An ID depends on the source's
// fingerprint, so a resumed import keeps exactly the streams whose source is unchanged. The finished record holds those
// fingerprints, and a start on a source that differs from them is refused.
//
// A refusal that the operator may override names a [Decision].
//
// # Clusters
//
// Each server of a cluster runs a [Member] instead of [Plan.Run]. It reads its own directory with its own key, so no
// files are copied and a pod needs only its own volume. The members poll each other's stage:
//
//  1. Offering. A member has read its source, and sends the others the state of every replica, the consumers and the
//     meta group. When all are present, each computes the same layout: who imports which stream, and where it belongs.
//  2. Imported. It has stored its part, and recorded the digest of the offers as its agreement. If servers or offers
//     change, it withdraws and imports again; the streams that it keeps are not copied twice.
//  3. Committed. It has seen that all have imported, or that one has committed. Only now does it start JetStream, and
//     only now may a cluster be founded. Memory streams are created at each start from here on, as they do not last.
//  4. Placed. The cluster has adopted its streams and assigned them to their former servers.
//  5. Finished. It has seen that all are placed, and serves the JetStream API. Before that, a client could create a
//     stream whose data is still to come.
//
// There is no leader and no timeout, because a server that is slow cannot be told from one that is lost. Only the
// operator can decide to go on without one.
//
// Copies of other servers' directories are offered too. They count only for servers that offer none themselves, and
// their streams are then moved to those servers.
//
// A stream with one replica stays on its server, and the leaders of the others are spread evenly. An index.db of any
// size is read only if its checksum matches; otherwise it is ignored.
package changeover
