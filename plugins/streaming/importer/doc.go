// Package importer fills an empty store of NATS Streaming with channels, clients and subscriptions, while no server
// runs on it.
package importer
