// Package msgtrace implements the documents and header rules of message tracing and service latency sampling.
//
// Package delivery records the steps of a traced message in a [Trace], and the system account publishes it.
package msgtrace
