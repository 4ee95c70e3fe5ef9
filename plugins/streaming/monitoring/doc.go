// Package monitoring describes the state of a NATS Streaming server for monitoring. The packages below it hold the
// stored format, which the server shares with the store commands.
package monitoring
