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
package changeover
