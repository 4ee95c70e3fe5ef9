// Package monitor serves the HTTP monitoring endpoints that NATS dashboards and tools read, and metrics for Prometheus
// (monitoring, endpoints).
//
// A [Monitor] reads one server through a [Source] and turns snapshots of it into documents: [Varz], [Connz] and so on.
// Each has a method that takes its options as a struct, so it can be requested over HTTP and over the system account. A
// [Listener] serves them over HTTP or HTTPS.
//
// The package owns the documents' fields, the parameters, and the HTTP server. The data comes from core/broker and
// core/config. It changes nothing, and never blocks a delivery. Endpoints of features that a server lacks return empty
// documents, so that tools always find them.
//
// # Design
//
//   - No counter is shared per message. Connections count under locks that they hold anyway, and sums and metrics are
//     made on request.
//   - /connz has its own JSON encoder, ten times as fast for 10,000 connections. A test compares it with encoding/json.
//   - Long responses make no garbage and call sched_yield. Otherwise continuous polling delays messages by 6 ms at p99.
//     Sleeping does not work, since Go sleeps for at least a millisecond.
//   - Logs in a store that is not configured do not fail /healthz, because a restart would not bring them back. A store
//     that cannot be written does, since another server may do better.
package monitor
