// Package dispatch runs API requests on worker pools. It orders the dependent requests of one connection, and runs all
// others concurrently.
//
// On a single server, pipelined requests give the same results as if they were sent one by one. In a cluster a request
// can wait seconds for another server, so only those that name the same stream or consumer are ordered, and a [Lane]
// keeps the requests about one stream from taking all workers. Deletions of different messages run together, and so do
// purges of different subjects, so that they share commits.
package dispatch
