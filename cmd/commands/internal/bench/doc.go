// Package bench is the command that puts load on a server and measures it. It runs publishers, subscribers, or
// requesters and responders, each with its own connection.
//
// A run is made of roles (publishers, subscribers, requesters, responders); each
// client of a role yields a [sample], and samples become a table or a CSV file.
// Latencies are measured inside one process, with one clock.
package bench
