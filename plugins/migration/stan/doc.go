// Package stan reads the file stores and SQL databases of nats-streaming-server 0.25.6, and imports them into the
// stream engine. The clients and subscriptions of a cluster node come from its Raft snapshot and log.
//
// A [Source] is only ever read. [Import] copies it through a importer.Importer, which makes nothing visible before
// its commit, so an import that fails or is interrupted can simply be run again. The import records the source's
// fingerprint, by which a later start tells whether the old server has written to the source since.
package stan
