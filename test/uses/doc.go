// Package uses has one short test of each use of Trellis, with the built program and nats.go: swapping the storage,
// an auth plugin, a deployed WASM transform and the daemon. Another takes a replicated stream through a failover.
//
// They need no build tag, so "go test ./..." runs them.
package uses
