package consumer_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// naiveConsumer is the plainest implementation of what the manual promises of a consumer. It has one client.
type naiveConsumer struct {
	config   config
	messages []message // of the stream; the sequence is the index plus 1
	now      time.Time

	passed   int // the last sequence that it has looked at
	position int // the last consumer sequence
	unacked  map[int]*naiveDelivery
	again    []int // the sequences that wait for their redelivery

	wanted    int       // by the pull request, or by the subscriber
	expiresAt time.Time // of the pull request
	failing   bool      // a deliver transform fails on the fragile messages

	sent []string // since the last check
}

type naiveDelivery struct {
	count  int
	dueAt  time.Time // zero while it is in again
	failed bool      // on its way, at least once
	// seenAt is the consumer sequence with which the client has last received it, or 0 if that delivery has failed.
	seenAt int
}

func describeDelivery(body string, seq, position, count int) string {
	return fmt.Sprintf("%s (message %d, position %d, delivery %d)", body, seq, position, count)
}

// remaining returns the sequences that were never delivered.
func (n *naiveConsumer) remaining() (seqs []int) {
	for seq := n.passed + 1; seq <= len(n.messages); seq++ {
		if filter := n.config.FilterSubject; filter == "" || filter == n.messages[seq-1].subject {
			seqs = append(seqs, seq)
		}
	}
	return seqs
}

// deliver sends what the client can get now.
func (n *naiveConsumer) deliver() {
	for n.wanted > 0 && !n.now.Before(n.config.PauseUntil) {
		hasRoom := n.config.AckPolicy == api.AckNone || len(n.unacked) < n.config.MaxAckPending
		switch remaining := n.remaining(); {
		case len(n.again) > 0:
			n.send(n.again[0])
			n.again = n.again[1:]
		case len(remaining) > 0 && hasRoom:
			n.passed = remaining[0]
			n.unacked[n.passed] = new(naiveDelivery)
			n.send(n.passed)
		default:
			return
		}
	}
}

func (n *naiveConsumer) send(seq int) {
	d, body := n.unacked[seq], n.messages[seq-1].body
	n.wanted--
	n.position++
	d.count++
	d.dueAt = n.now.Add(n.config.AckWait)
	if n.failing && strings.HasPrefix(body, "fragile") {
		d.failed = true
		d.count-- // an outage uses up no delivery
		d.seenAt = 0
		return
	}
	d.seenAt = n.position
	n.sent = append(n.sent, describeDelivery(body, seq, n.position, d.count))
	if n.config.AckPolicy == api.AckNone {
		delete(n.unacked, seq)
	}
}

// acknowledge settles the message that was delivered with a consumer sequence.
func (n *naiveConsumer) acknowledge(seq, position int) {
	for other, d := range n.unacked {
		// The client cannot mean a message that it had not received, because a transform has failed on it.
		unseen := d.failed && (d.seenAt == 0 || d.seenAt > position)
		if other == seq || n.config.AckPolicy == api.AckAll && other < seq && !unseen {
			n.forget(other)
		}
	}
}

func (n *naiveConsumer) forget(seq int) {
	delete(n.unacked, seq)
	n.again = slices.DeleteFunc(n.again, func(other int) bool { return other == seq })
}

// repeat queues a message for its redelivery.
func (n *naiveConsumer) repeat(seq int) {
	n.unacked[seq].dueAt = time.Time{}
	n.again = append(n.again, seq)
}

// elapse moves the time in steps that are shorter than the distance between any two timers.
func (n *naiveConsumer) elapse(d time.Duration) {
	for end := n.now.Add(d); n.now.Before(end); {
		n.now = n.now.Add(10 * time.Millisecond)
		if !n.config.Push() && !n.now.Before(n.expiresAt) {
			n.wanted = 0
		}
		for _, seq := range slices.Sorted(maps.Keys(n.unacked)) {
			if dueAt := n.unacked[seq].dueAt; !dueAt.IsZero() && !n.now.Before(dueAt) {
				n.repeat(seq)
			}
		}
		n.deliver()
	}
}

// reset forgets all deliveries, and goes on with a sequence.
func (n *naiveConsumer) reset(seq int) {
	n.passed = seq - 1
	n.position = 0
	n.again = nil
	clear(n.unacked)
}
