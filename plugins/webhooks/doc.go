// Package webhooks is the module that posts the messages of pull consumers to HTTP receivers, signed as Standard
// Webhooks specifies. See docs/guides/applications/webhooks.md. It uses only the public contract of modules.
//
// # Design
//
//   - The consumer holds all durable state, and its delivery count is the only retry counter. So every server pulls,
//     without an election.
//   - A server pulls for its free slots, and 20 ms of work ahead. A slot is free when its request has ended: the
//     confirmation of the acknowledgement waits for a disk, and is awaited beside the next request.
//   - While there is a queue of work, acknowledgements go out in bursts, since each burst costs a sync.
//   - A message whose failure may be the path's gives up its slot, and is kept in progress. It is repeated when another
//     one has succeeded, or as a probe. Only an endpoint that drains gives it back, with an uncounted nak: nats-server
//     and earlier releases count that too.
//   - A reload replaces the URL, secrets and limits of a running endpoint, so that it keeps those messages.
//   - Requests use HTTP/1.1. A timeout then closes the connection, while HTTP/2 would go on using a dead one.
//
// # Fetching ahead
//
// A message that was fetched ahead and is not sent soon goes back to the consumer; prefetch.go has the times. A crash
// uses up one delivery of each such message, so nothing is fetched ahead for a consumer with a low max_deliver. Nor is
// it with any max_deliver, if the stream's leader would count a message that is given back. With trellis.order_by,
// acknowledgements do not wait for a burst.
package webhooks
