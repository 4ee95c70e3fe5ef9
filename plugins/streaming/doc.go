// Package streaming is the module that runs a NATS Streaming server, and imports the store of nats-streaming-server.
package streaming
