package state

import (
	"cmp"
	"fmt"

	"github.com/trellismq/trellis/plugins/mqtt/topic"
)

const (
	// maxRetainedBacklog is the size in bytes of a session's waiting retained messages above which none waits twice.
	maxRetainedBacklog = 8 << 20
	// outgoingSize is the approximate memory of a delivery without its payload, in bytes.
	outgoingSize = 320
)

// retainedBacklog is the retained messages that wait to be sent to a client. Each matching filter gets its own copy,
// until repeated or overlapping filters would multiply the memory.
type retainedBacklog struct {
	added   []*outgoing
	size    int              // bytes
	waiting map[uint64]uint8 // the highest QoS, by the sequence in the retained stream
	filters map[string]uint8 // the highest QoS of those that were added
}

func (b *retainedBacklog) note(o *outgoing) {
	b.size += outgoingSize + len(o.Subject) + len(o.Payload)
	put(&b.waiting, o.retainedSeq, max(o.QoS, b.waiting[o.retainedSeq]))
}

// covers reports whether the backlog is full and has a message with at least the QoS that a filter would give it.
func (b *retainedBacklog) covers(m *retainedMessage, qos uint8) bool {
	waiting, ok := b.waiting[m.seq]
	return b.size > maxRetainedBacklog && ok && waiting >= min(m.qos, qos)
}

// collectRetained keeps the retained messages of filters for Start.
func (subs *subscriptions) collectRetained(filters []Subscription) error {
	s := subs.session
	feed, err := s.account.retained.currentForClient()
	if err != nil {
		return fmt.Errorf("unable to load retained messages: %w", err)
	}
	var backlog retainedBacklog
	s.mu.Lock()
	if s.out != nil {
		for _, o := range s.out.queue {
			if o.retained != "" {
				backlog.note(o)
			}
		}
	}
	s.mu.Unlock()
	for _, sub := range filters {
		if qos, seen := backlog.filters[sub.Subject]; seen && qos >= sub.QoS && backlog.size > maxRetainedBacklog {
			continue
		}
		put(&backlog.filters, sub.Subject, sub.QoS)
		list, err := subs.retainedFor(feed, sub, func(m *retainedMessage) bool { return backlog.covers(m, sub.QoS) })
		if err != nil {
			return fmt.Errorf("unable to load retained messages: %w", err)
		}
		if len(filters) > 1 {
			for _, o := range list {
				backlog.note(o)
			}
		}
		backlog.added = append(backlog.added, list...)
	}
	if len(backlog.added) > 0 {
		out := s.ensureOutbound()
		s.mu.Lock()
		defer s.mu.Unlock()
		out.retained = backlog.added
	}
	return nil
}

// writeRetainedLocked writes the retained messages with QoS 0, which no acknowledgements pace. While the connection has
// half of max_pending to write, it releases the lock and waits. write_deadline closes a client that does not read.
func (out *outbound) writeRetainedLocked() {
	s := out.session
	m, outbox := s.account.manager, s.conn.Target().Outbox()
	isFull := func() bool {
		_, unwritten := outbox.Stats()
		return unwritten > outbox.Limits().MaxPending/2
	}
	for _, o := range out.retained {
		if o.QoS > 0 {
			continue
		}
		for s.activeLocked() && isFull() && !m.closing.Load() {
			s.mu.Unlock()
			s.conn.Publisher().Source().BeginWait() // the client's keep alive is not read meanwhile
			m.sleep(drainInterval)
			s.mu.Lock()
		}
		if !s.activeLocked() {
			return
		}
		s.writePublishLocked(&o.Delivery)
		if len(s.output.packets) >= maxOutput { // isFull sees only what is written
			s.writeLocked()
		}
	}
}

// retainedFor returns the deliveries of the retained messages that match a filter, except those that skip selects.
func (subs *subscriptions) retainedFor(
	feed *retainedFeed, sub Subscription, skip func(*retainedMessage) bool,
) ([]*outgoing, error) {
	s := subs.session
	m := s.account.manager
	matches, err := feed.match(sub.Subject, skip)
	if err != nil {
		return nil, err
	}
	var ids []uint32
	if sub.ID != 0 {
		ids = []uint32{sub.ID}
	}
	now, rejectQoS2 := m.time.Wall(), m.settings.Load().RejectQoS2
	list, memory := make([]*outgoing, 0, len(matches)), make([]outgoing, len(matches))
	for i, r := range matches {
		qos, name := min(r.qos, sub.QoS), []byte(r.subject)
		if topic.Hides(sub.Subject, r.subject) || qos == 2 && rejectQoS2 || expired(r.header, now) ||
			!s.conn.MayReceive(sub.Subject, "", name) {
			continue
		}
		memory[i] = outgoing{retained: r.subject, retainedSeq: r.seq,
			Subject: name, Header: r.header, Payload: r.payload, QoS: qos, Retain: true, SubscriptionIDs: ids}
		list = append(list, &memory[i])
	}
	if len(list) == 0 || !m.core.Transforms().HasDeliverStages() {
		return list, nil
	}
	s.conn.Publisher().Source().BeginWait()
	return s.transformRetained(list)
}

// transformRetained returns what the deliver transforms make of retained messages. Nothing would repeat one of those,
// so it fails if the budget has no memory for all.
func (s *Session) transformRetained(list []*outgoing) (transformed []*outgoing, err error) {
	out := s.ensureOutbound()
	s.mu.Lock()
	copies := out.copiesLocked()
	s.mu.Unlock()
	var charged int64
	for len(list) > 0 {
		results, err := s.transform(list, copies)
		for i, r := range results {
			err = cmp.Or(err, r.Refusal)
			charged += r.Charged
			list[i].charged = r.Charged
			transformed = append(transformed, list[i].split(r.Outputs)...)
		}
		if err != nil {
			copies.Return(charged)
			return nil, err
		}
		list = list[len(results):]
	}
	return transformed, nil
}
