// Package dispatch runs API requests on small worker pools. It orders the dependent requests of one connection, so
// that pipelining them gives the same results as sending them one by one, and runs all others concurrently.
package dispatch
