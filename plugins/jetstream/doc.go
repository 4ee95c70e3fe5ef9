// Package jetstream implements the JetStream protocol on top of the storage engine: the API on $JS.API, publishing to
// streams, and consuming from them. It translates requests and headers into engine calls, and the results into the
// responses that NATS clients expect.
//
// One [JetStream] serves all accounts of a broker. API requests arrive on one broker service and run on worker
// pools. Each stream has a broker service of its own for publishes and consumer traffic, so streams never wait for each
// other.
//
// # The path of a published message
//
// The stream copies the message from its inbox into a write batch and validates it (publish.go, validate.go). When the
// inbox is drained, it submits the batch to the engine. Once the store has committed the batch, the engine calls
// back (frontend.go), and the stream sends the publish acks and wakes its consumers. If the store has failed, the
// stream keeps the plain publishes until it works again (outage.go).
//
// Under light load, all of that runs on the goroutine that has read the message; see package runqueue.
//
// # Layout
//
// This package holds accounts, streams, limits and the API endpoints. Each feature of a stream is a package below
// internal that sees the stream only through a small interface:
//
//	consumer, delivery   consumers; pull queues, push flow control and pacing
//	selector             a consumer's filter, transform and order
//	mirror               mirrors and sources
//	batch                atomic and fast batches
//	schedule, counter    message schedules; counter streams
//	directget            direct gets
//	snapshot             backup and restore
//	importer             the copying of a stream from the files of nats-server
//
// They share the packages wire (formats), env (broker, clock, advisories), intake (write batches), document (stored
// configurations), unstored, listing and nanotime. Package dispatch orders API requests.
//
// # In a cluster
//
// The files cluster*.go are used only with [Options.Cluster]. The meta group assigns each stream to servers. On each
// of them the replication controller keeps a local copy (cluster_copy.go), and the one that leads it builds the same
// frontend as a single server does, for as long as it leads (cluster_serve.go). An API request is forwarded to the
// leader that its endpoint names (cluster_route.go). Package roster keeps the definitions of consumers in the meta
// group, and package cutoff decides whether the owner of a shared store has lost it.
//
// Lock order: JetStream.enableMu, account.changeMu, localCopy.serviceMu, migration.mu, JetStream.mu, account.mu. The
// engine's callbacks take none of them.
//
// # Design
//
//   - The server that receives an API request forwards it and responds itself. So exactly one server responds, also
//     during an election, and a server that is down gives an error in place of a timeout.
//   - A consumer that waits for unavailable messages gives the reason in the header Trellis-Unavailable of its
//     heartbeats, which is how a mirror or source learns it.
package jetstream
