// Package latency measures the requests to exported services, and publishes the metrics.
//
// The requester's server starts a [Measurement], and ends it with the response. If the responder is on another server,
// that server recognises the request by the end of its reply subject. It measures the service time, and sends a
// [Report] in the system account. The requester's server merges the report with its own measurement, whichever comes
// first.
package latency
