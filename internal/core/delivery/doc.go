// Package delivery matches published messages to subscriptions and writes them to their receivers.
//
// A [Dispatcher] holds the accounts of one server. A [Source] publishes in one account, and a [Target] receives.
// Each source caches a match entry per subject, which holds everything that depends on the subject alone: permissions,
// mappings, transforms, service imports and destinations. Output is staged per target during a batch, which is the
// input of one read, and written once per target at its end. Nothing on this path allocates per message.
//
// A [Publisher] adds what only connections need to a source: publish permissions, publish transforms and message
// tracing. Connections and services plug in through [Sender], [Subscriber] and [Service].
//
// Another server is a target with a [Peer], and a source per account that calls [Source.PublishRouted]. It learns what
// to send from each account's [LocalInterest]. A gateway learns it from [Account.WatchForGateway].
//
// # Locks
//
// A source belongs to one goroutine at a time and has no lock. The order is: a connection's or service's lock,
// Dispatcher.mu, an interest list's lock, LocalInterest.mu, an outbox's lock, the timer wheel's lock.
package delivery
