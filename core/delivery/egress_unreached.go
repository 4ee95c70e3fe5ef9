package delivery

import (
	"fmt"

	"github.com/trellismq/trellis/core/delivery/drops"
)

// A client may give up its pull request while a delivery waits for transforms. That delivery goes back to its consumer
// at once, and does not count towards max_deliver.

// uncountedNak is the acknowledgement that says so. nats-server takes it for a plain nak.
const uncountedNak = "-NAK uncounted"

// isUnreached reports whether m is a consumer's delivery whose receivers have all unsubscribed.
func (e *matchEntry) isUnreached(m *Message) bool {
	isOpen := func(d *destination) bool {
		return !d.sub.hasEnded() && (d.sub.queue != "" || m.phase.serves(d))
	}
	return m.expectsAck() && len(e.services) == 0 && e.replyPath == nil && !e.anyDestination(isOpen)
}

// returnToConsumer returns a delivery to its consumer. Unlike the source of a route, a new one reaches the consumer's
// server.
func (eg *egress) returnToConsumer(m *Message) {
	if !eg.from.account.takesAcks(m.Reply) { // a consumer without acknowledgements cannot deliver it again
		eg.from.dispatcher.drops.Report(drops.ConnectionClosed, 1, eg.from.id(), func() string {
			return fmt.Sprintf("a consumer without acknowledgements in account %q: its client has unsubscribed while "+
				"its messages waited for transforms", eg.from.account.name)
		})
	}
	reporter := newServiceSource(eg.from.dispatcher, eg.from.account)
	defer reporter.Close()
	reporter.Publish(new(BuildMessage(nil, eg.from.account.name, m.Reply, nil, nil, []byte(uncountedNak))))
}

// returnAllToConsumer returns the deliveries that remain of a batch if none of them has a receiver, so that no
// transform runs for them. It reports whether it has.
func (eg *egress) returnAllToConsumer(items []egressItem) bool {
	for i := range items {
		it := &items[i]
		mayFindReceiver := len(it.entry.queues) > 0 || it.entry.response // a new member, or one in another account
		if mayFindReceiver || !it.isUnreached() {
			return false
		}
	}
	for i := range items {
		eg.returnToConsumer(&items[i].message)
	}
	return true
}

// isUnreached reports whether the item is a delivery that has lost its receivers since it joined the batch.
func (it *egressItem) isUnreached() bool { return it.expected && it.entry.isUnreached(&it.message) }
