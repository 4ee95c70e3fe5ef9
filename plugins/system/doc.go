// Package system publishes a server's events and serves its requests in the system account.
//
// It publishes connection advisories, the connection counts of accounts, server statistics, and lame duck and shutdown
// events. It serves requests for monitoring documents, user information and subscriber counts, and a few commands.
// Advisories and periodic reports are built only if they have a subscriber.
//
// In a cluster, it also tracks the other servers from their heartbeats and their connection counts, which the accounts'
// connection limits include. The messages are nats-server's.
//
// Each monitoring document comes from an [Endpoint], which server/node builds from plugins/monitor. That
// package calls [Start] after creating the broker and before accepting clients, and closes the System before shutting
// the broker down. [Share] adds the automatic exports and imports between the system account and the other accounts.
//
// Events wait in a bounded queue, whose overflow is dropped, counted and logged; otherwise a subscriber could stall the
// server. They are numbered and sent under one lock, because readers expect rising sequence numbers. When an account is
// over its connection limit, the servers rank by ID, so that together they close only the excess. An automatic import
// that conflicts with the configuration is silently skipped.
package system
