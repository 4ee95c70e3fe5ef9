// Package stanstore translates the store locations of a nats-streaming-server configuration to those that the storage
// drivers take.
package stanstore
