// Package jsrights derives from a user's rights to streams, consumers and buckets the subjects that it may use.
//
// One table says which right allows which subject. The user's own server applies it, as it applies any permission.
//
// # Marks
//
// A subject cannot say whose a consumer is, or what an update changes. Only the stream's leader knows that. So the
// user's server appends a mark to the consumer's name in the subject, and the leader obeys it; see [Limits].
//
// A mark begins with a slash, which no consumer's name has. A server that knows no marks, such as nats-server,
// therefore refuses to create the consumer, and finds none to show, delete, pull from or acknowledge to. That holds
// on every way to it, through routes, gateways, leaf nodes and imports, and needs no help from the servers between.
//
// Only servers write marks. A server that knows none would let a client's mark past its deny lists, and pass it on. So
// a marked subject counts only if this server has marked it, or a server that announces the same rule. Each list of
// subjects on its way also judges the subject without the mark; see [Unmark].
package jsrights
