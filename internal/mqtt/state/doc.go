// Package state keeps MQTT sessions, QoS 1 and 2 exchanges, retained messages and wills in JetStream streams.
//
// It reaches the streams through the JetStream API, as an internal client of each account, and uses the names and
// formats of nats-server. It knows NATS subjects and headers, but no MQTT wire format: a [Client] encodes the packets.
//
// Permissions belong to the connection, never to the stored session, which another user may resume. A message with QoS
// above 0 is checked when it enters the client's window.
//
// # Use by a connection
//
// After authentication, the codec calls [Manager.Connect], sends CONNACK, restores the core subscriptions of
// [Session.Subscriptions], and calls [Session.Start]. It then passes on every PUBLISH with QoS above 0 or RETAIN, every
// acknowledgement, and every change of subscriptions. It calls [Session.Flush] before each return from Decode, and
// [Session.Close] when the connection ends. QoS 0 deliveries of live messages do not pass through this package.
//
// Connect, Subscribe and Unsubscribe wait for JetStream: call them through session.Conn.Offload. The other methods
// return at once, except that a blocking transform or a full window detaches the connection from its poller and makes
// it alone wait.
//
// # Goroutines and locks
//
// A session has no goroutine. Each account has one service, whose goroutine handles responses and deliveries. The lock
// order is Session.mu, then the locks of the account, its API client and its retained index, which are never nested.
// The lock of a share group is taken without any of these.
package state
