// Package selector implements the consumer metadata trellis.filter, trellis.transform and trellis.order_by, as an
// engine.Selector.
//
// Whether a message is delivered, and when, tells a client something about its content. So a filter, a header key and
// a consumer's transform never see the stored message, but its view: what the export, import and deliver transforms
// would show to the consumer's [Author]. The leader cannot use the receiver instead, since it chooses the message
// before it knows the receiver.
//
// Those transforms still run on the way to each client, on whatever the consumer sends. A reshaped message therefore
// passes them twice. Either pass alone would leak: without the first, a transform could move a secret to where a mask
// does not look; without the second, every reader would get the author's view. For the same reason a reshaped message
// keeps its stored subject, by which transforms and permissions select it.
//
// A filter is charged to its account's budget. It runs only on its consumer's goroutine, which never blocks for a turn:
// it goes on answering requests, and fetches again when it is woken. A stored filter is never refused. If the budget
// has no memory for it, as after a failover, it is compiled for each turn, so that memory becomes the account's time.
package selector
