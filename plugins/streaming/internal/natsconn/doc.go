// Package natsconn connects the NATS Streaming server to NATS: to the broker of this process, or to an external server.
// Both deliver the messages of all subscriptions of a connection in arrival order, and send in batches.
package natsconn
