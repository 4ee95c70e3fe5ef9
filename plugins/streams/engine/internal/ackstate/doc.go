// Package ackstate is the acknowledgement state of one consumer: how far delivery has come, which messages are
// unacknowledged, and when each is due for redelivery.
//
// The state is a deterministic state machine with no clock, lock or store. Only a change alters it, and the same
// changes give the same state wherever they are applied. [State] validates requests, turns them into changes and
// appends these to its [Changes], which the stream writes to its consumer log. A snapshot is a list of changes too.
//
// A delivered message is unacknowledged until it is acknowledged, terminated or removed from the stream. It is pending
// while it can still be redelivered. A message that has used up its deliveries is exhausted: no longer pending, but
// still unacknowledged, so a late acknowledgement is accepted.
//
// For order per key, a message can be held back instead of delivered. That is stored, but its key is not: only a
// leader needs the keys, and reads them from the messages, so they cost nothing in the log and may be redefined.
//
// Expiry is a change too, so the redelivery order survives a restart without special rules. Messages with equal ack
// waits form a FIFO queue, so a consumer needs one timer, and only delayed NAKs need a heap. Pending sequences are a
// sorted list: acks arrive nearly in order, which makes it several times as fast as a map.
package ackstate
