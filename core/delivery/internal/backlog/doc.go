// Package backlog queues the messages that wait for transforms on their way to receivers.
//
// A tenant's deliver transforms run on a publisher's goroutine only if that is a connection of the same account.
// Routes, gateways, services and other accounts' publishers put their messages into the tenant's [Queue] instead, and
// never wait for it. While the queue has messages, a goroutine passes them to its [Worker] in order.
//
// The queue is charged to the tenant's memory budget. As it grows, the tenant's consumers wait first, and then its own
// publishers on other servers are paused. If it is full, it refuses the message, and the caller disconnects the
// subscribers. A large queue is full when the account has used three quarters of its max_memory, or when the queue
// takes a quarter of server_memory.
//
// A route, a gateway or a service has a bounded queue for the operator's slow transforms; see [NewBounded]. A route
// or gateway begins to use it after a wait of 1 second, and a stream that republishes or answers direct gets after 2
// seconds. If that queue is full, the sender waits for room, and a whole batch of messages shares one timeout.
package backlog
