// Package clientevent has the events that the option client_events publishes in an account, and their queues.
//
// A connection adds an [Event] while it holds its own lock, so its events are in order. [Queues.Add] never waits. Each
// account has its own queue and goroutine, both only while it has events, so one tenant's slow transform delays neither
// a login nor the events of another tenant. Package delivery publishes them as it does the messages of a client: they
// pass mappings and publish transforms, and wait for a stream that has no leader.
//
// # Order at a takeover
//
// On one server, the old connection's disconnect enters the queue before the new one's connect. Between servers there
// is no common queue. The old server therefore waits for [Queues.Published], and for what transforms publish about
// the events, before it releases an MQTT session. That wait is limited, because a login may be waiting too.
// [Event.Replaced] lets a receiver ignore a disconnect that is later.
package clientevent
