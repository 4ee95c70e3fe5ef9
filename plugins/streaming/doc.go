// Package streaming is the module that runs a NATS Streaming server, and imports the store of nats-streaming-server.
//
// Experimental: this package may change in the next release.
package streaming
