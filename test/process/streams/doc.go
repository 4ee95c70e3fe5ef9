// Package streams tests JetStream streams through real clients, as listed in
// test/repo/checklist/spec/05-jetstream-streams.md.
package streams
