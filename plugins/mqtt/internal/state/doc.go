// Package state keeps MQTT sessions, QoS 1 and 2 exchanges, retained messages and wills in JetStream streams.
//
// It reaches the streams through package jsclient, as an internal client of each account, and uses the names and
// formats of nats-server. It knows NATS subjects and headers, but no MQTT wire format: a [Client] encodes the packets.
//
// Permissions belong to the connection, never to the stored session, which another user may resume. A message with QoS
// above 0 is checked when it enters the client's window.
//
// # Additions to the formats of nats-server
//
// Session records have the further keys opts, shares, expiry, resumed, release, release_queue, repeats, imports, owed,
// owner, open_will, client, crashed, disc, will, last_pi, unacked and none_held. The record of a session that ends with
// its connection is written again only when its consumers change or its will ends, so it may lack QoS 0 filters, and
// subscribing to those needs no write. A retained record may have the headers Nmqtt-RRenamed and Nats-Mqtt-Published.
// That of a will may have a message ID, which a cleared record on $MQTT.fence can use up.
//
// none_held spares the next connection a search for held QoS 2 messages. A server that does not know the key drops it,
// because every connection begins by storing the record.
//
// A page is a set of filters with one record and one consumer. The session's record lists it like a filter on
// $MQTT.page.ID. Filters that overlap go to different pages. On a server with routes, gateways or leaf nodes, QoS 0
// filters also go to pages once the record is large.
//
// Releasing a QoS 2 message writes to two streams, which cannot commit together. A message ID covers a crash between
// them only for the duplicate window, so for a persistent session $MQTT_msgs also commits a receipt: an empty message
// below $MQTT.receipt., named in the header Nmqtt-Receipt. It makes the stream drop a second copy, and is deleted after
// the message has left $MQTT_qos2in. The consumer $MQTT_receipts, which is never read, keeps it until then. A header
// requests it, rather than an atomic batch, because streams of other domains and of nats-server see the same publish
// and must store it as usual. The domain is added to the Nats-Msg-Id of nats-server's QoS 2 messages, which would
// otherwise collide.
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
// # Parts of a session
//
// [Session] binds the connection to its stored record, and batches the packets for the client and the requests to
// JetStream. Its inbound has the exchanges that the client starts, its outbound the deliveries with QoS above 0, and
// its subscriptions the filters. All three use the session's lock. At level 5, the consumers of overlapping filters
// advance together (overlap.go).
//
// # Goroutines and locks
//
// A session has goroutines only while it retries messages, for a stream (capture.go) or a transform (postponed.go).
// Each account has one service, whose goroutine handles responses and deliveries. After inbound.retrying, the lock
// order is Session.mu, then the locks of the account, its requester and its retained index, which are never nested.
// The lock of a share group is taken without any of these, and that of its queue before Session.mu.
//
// Blocking API requests and the removal of sessions wait for their turns (pace.go). A server removes the ended sessions
// of an account 64 at a time, and a client that comes back does not wait for that queue. A stopping server spends up to
// 10 seconds on the removal, and removes the rest after its restart.
//
// # Crashes
//
// A server that is not alone recognizes its crash by the file trellis.mqtt. Its records alone cannot show that: they
// look the same after a normal stop without JetStream, when the clients may have sent DISCONNECT. A server that cannot
// store that a DISCONNECT has discarded a will tells the other servers instead.
//
// # What is derived, and what renews it
//
//   - That the streams exist: a request that misses one (recreate.go).
//   - That a session's consumers exist: its resumption, each sweep, and the recreation of their stream.
//   - That a connection still has its session: a request to release it, the announcement of a later record, each sweep,
//     each conditional store (takeover.go), and a new route (rejoin.go). What it deletes at its end is limited by a
//     fence (fence.go).
//   - The consumer of a shared subscription, and its window: an announcement, a joining member, and each sweep.
//   - The deny list in a member's record: the resumption and the end of its connection, and a message that no member
//     on the server may receive.
//   - The index of retained messages: its consumer, and a check of the stream at most every five seconds.
//   - That the owner of a record runs: each sweep, and each expiry of the record's timer (owner.go).
//   - A will's permission: the end of its connection, and its publication.
//   - Nothing renews the settings of an existing consumer, which are those of its creation.
package state
