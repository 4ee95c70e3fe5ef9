// Package bridge keeps the messages of a NATS Streaming channel in a JetStream stream.
//
// It is an ordinary JetStream client, so the stream may be replicated, or live on an external server. It publishes on
// the channel's name, reads with batched direct gets, and learns of new messages from an ephemeral consumer and, more
// slowly, by polling. Subscriptions stay in the registry: they only need sequences.
package bridge
