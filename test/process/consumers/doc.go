// Package consumers tests JetStream consumers with stock clients, across accounts and across restarts, as listed in
// test/repo/checklist/spec/06-jetstream-consumers.md. Most lines of that checklist are tested in plugins/jetstream.
package consumers
