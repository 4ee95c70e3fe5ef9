// Package monitor lets operators watch a server: the monitoring endpoints over
// HTTP that dashboards and tools of the NATS world read, and metrics for
// Prometheus (monitoring, endpoints).
//
// A [Monitor] knows one server through a [Source] and turns snapshots of it into
// documents: [Varz], [Connz] and so on, each by a method that takes the options
// of the question as a struct, so that they can be asked for over HTTP as well
// as over the system account. A [Listener] serves them over HTTP or HTTPS.
//
// The package owns the documents' fields, the parameters, and the HTTP server.
// What the figures are it asks of core/broker and core/config; it changes
// nothing, and no delivery waits for it. Endpoints of features that a server does
// not have answer their documents empty, so that readers find them from the first
// day. The server makes it.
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
