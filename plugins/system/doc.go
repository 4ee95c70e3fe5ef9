// Package system is what a server says and answers in its system account.
//
// It publishes what happens to connections, how many an account has, the figures of
// the server and that the server leaves; it answers requests for the documents of
// monitoring, for what a user may do and for how many subscribe, and carries out a few
// commands (system account, events and services). Nothing is put together that nobody
// subscribes to.
//
// In a cluster, it also tracks the other servers from their heartbeats and their
// connection counts, which the accounts' connection limits include. The messages are
// nats-server's.
//
// The documents themselves come from an [Endpoint] each, which cmd makes of
// plugins/monitor. cmd starts the package when the broker was made, before clients are
// let in, and closes it before the broker is shut down. [Share] says what accounts
// offer to and take of the system account without being asked.
package system
