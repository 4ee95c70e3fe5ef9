// Package channel runs one channel of a NATS Streaming server: it stores publishes, delivers messages to subscriptions,
// tracks their acknowledgements, and redelivers.
//
// Every subscription belongs to a group, which has one position and one set of pending messages. A subscription outside
// a queue group is a group of one. Groups live in memory, and are written to the registry whole: at once when their
// members change, and within saveInterval when their position does.
//
// One goroutine per channel delivers. In each round it serves every group, and then acknowledges the publishes that
// were stored since the last round. Groups that are caught up share one encoding of those messages, without reading
// the store. It reads and sends without the channel's lock.
package channel
