// Package msgtrace implements the documents and header rules of message tracing and service latency sampling.
//
// Package delivery records the steps of a traced message in a [Trace], and the system account publishes it.
//
// Traced messages take the general delivery path, so the others pay only a header search. The trace destination is
// replaced when a message crosses into a service: one that copies headers could otherwise be made to publish on a
// subject that the requester chose. Accounts that forbid tracing get "trace disabled". As in nats-server, tracing needs
// a system account, and system services are no egress and answer trace-only requests. The JetStream API ignores those.
package msgtrace
