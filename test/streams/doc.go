// Package streams tests JetStream streams through real clients, as listed in
// docs/compatibility/05-jetstream-streams.md.
package streams
