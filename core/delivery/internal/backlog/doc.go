// Package backlog queues the messages that wait for transforms on their way to receivers.
//
// A tenant's deliver transforms run on a publisher's goroutine only if that is a connection of the same account.
// Routes, gateways, services and other accounts' publishers put their messages into the tenant's [Queue] instead, and
// never wait for it. While the queue has messages, a goroutine passes them to its [Worker] in order.
//
// The queue is charged to the tenant's memory budget. While it is long, it pauses the tenant's own publishers on other
// servers. If it is full, it refuses the message, and the caller disconnects the subscribers.
//
// A route, a gateway or a service has a bounded queue for the operator's slow transforms; see [NewBounded].
package backlog
