// Package streams tests JetStream streams through real clients, as listed in
// test/repo/checklist/spec/05-jetstream-streams.md.
//
// The files named consumer test consumers with stock clients, across accounts and across restarts, as listed in
// 06-jetstream-consumers.md. Most lines of that checklist are tested in plugins/jetstream.
package streams
