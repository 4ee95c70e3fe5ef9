package interest

// Entry is the number of subscriptions to a subject in a queue group, or 1 for any number of plain ones. A count
// of zero withdraws it.
type Entry struct {
	Subject, Queue string
	Count          int
	// Origin is the cluster of the leaf nodes that have the interest, peerproto.NoOrigin, or "" for this server.
	Origin string
	// StreamMark says that Count sets or clears the stream mark of plain interest, which has an entry of its own.
	StreamMark bool
}

// Watcher follows a table.
type Watcher interface {
	// InterestChanged is called in order, before the subscribing or unsubscribing call returns. It must not block,
	// subscribe or keep changes.
	InterestChanged(changes []Entry)
}

type interestKey struct{ subject, queue string }

func (k interestKey) entry(n int) Entry {
	if k.queue == streamMarkQueue {
		return Entry{Subject: k.subject, Count: min(n, 1), StreamMark: true}
	}
	if k.queue == "" {
		n = min(n, 1)
	}
	return Entry{Subject: k.subject, Queue: k.queue, Count: n}
}

// streamMarkQueue is the queue of the interestKey under which marks are counted. No group has a space in its name.
const streamMarkQueue = " "
