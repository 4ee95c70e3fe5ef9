package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	// recoveryTimeout bounds the wait for the unacknowledged messages of the previous connection. Some never come, for
	// example because they have expired.
	recoveryTimeout = time.Second
	// maxBlindRetries is the longest range of sequences that is retried without looking for the consumer's messages.
	maxBlindRetries = 4096
	// maxPageRetries is that range for the consumer of a page. Older messages come after its ack wait.
	maxPageRetries = 1 << 16
	// maxUnackedRecords bounds the open deliveries in a record. Further QoS 1 messages get new identifiers.
	maxUnackedRecords = 2048
)

// recovery collects the unacknowledged messages of the previous connection, to send them in their original order.
type recovery struct {
	delivered map[string]uint64 // by consumer: the last stream sequence that it had delivered
	missing   map[string]int    // by consumer: the unacknowledged messages that have not come yet
	ids       map[origin]uint16 // the packet identifiers that the previous connection used
	complete  bool              // ids has every message that was sent
	started   bool              // all consumers are subscribed
	timer     clock.Timer
}

// resume restores the exchanges and the consumers of a stored session.
func (s *Session) resume(previous *record) error {
	if !previous.NoneHeld {
		if err := s.account.withStreams(s.in.loadHeld); err != nil {
			return fmt.Errorf("loading held messages of session %q: %w", s.id, err)
		}
	}
	if err := s.account.withStreams(func() error { return s.subs.loadFilters(previous) }); err != nil {
		return fmt.Errorf("loading filters of session %q: %w", s.id, err)
	}
	if err := s.prepareFilters(); err != nil {
		return err
	}
	if len(s.record.Consumers)+len(previous.Shares)+len(previous.Unacked) == 0 && previous.PubRel == nil {
		return nil
	}
	return s.ensureOutbound().resume(previous)
}

// resume restores the deliveries of a stored session, and subscribes to its consumers.
func (out *outbound) resume(previous *record) error {
	s := out.session
	r := &recovery{
		delivered: make(map[string]uint64), missing: make(map[string]int), ids: make(map[origin]uint16),
		complete: !previous.Disconnected.IsZero() && !previous.Crashed,
	}
	s.mu.Lock()
	out.recovery = r
	for _, u := range previous.Unacked {
		if u.Consumer != "" && u.ID != 0 {
			r.ids[origin{consumer: u.Consumer, seq: u.Seq}] = u.ID
			out.byID[u.ID] = &outgoing{ID: u.ID} // reserves the identifier
		}
	}
	s.mu.Unlock()
	if err := out.resumeConsumers(previous, r); err != nil {
		return fmt.Errorf("resuming session %q: %w", s.id, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r.started = true
	out.countRecoveredLocked(origin{})
	if out.recovery != nil {
		s.account.manager.wheel.Arm(&r.timer, recoveryTimeout, func(time.Time) {
			go func() {
				s.mu.Lock()
				defer s.mu.Unlock()
				out.endRecoveryLocked()
				s.flushLocked()
			}()
		})
	}
	return nil
}

func (out *outbound) resumeConsumers(previous *record, r *recovery) error {
	s := out.session
	a := s.account
	if previous.PubRel != nil {
		if _, err := a.ensureConsumer(outStream, previous.PubRel); err != nil {
			return err
		}
		if err := cmp.Or(out.listenPubRel(previous.PubRel), out.loadJournal()); err != nil {
			return err
		}
	}
	if err := out.restoreRetained(previous.Unacked); err != nil {
		return err
	}
	for key, config := range s.record.Consumers {
		info, err := a.ensureConsumer(messageStream, config)
		if err != nil {
			return err
		}
		s.mu.Lock()
		r.delivered[config.Durable] = info.Delivered.Stream
		if info.NumAckPending > 0 {
			r.missing[config.Durable] = info.NumAckPending
		}
		s.mu.Unlock()
		if err := a.retryUnacked(info); err != nil {
			return err
		}
		if err := out.listen(key, config); err != nil {
			return err
		}
	}
	if err := s.subs.storeMembers(); err != nil { // the session may have another user now
		return err
	}
	for key, options := range previous.Shares {
		if err := out.joinShare(key, options.QoS); err != nil {
			return err
		}
	}
	return nil
}

// loadJournal restores the QoS 2 deliveries. It first completes the steps that a failure has interrupted: it
// acknowledges their originals, and deletes records that a later one has replaced.
func (out *outbound) loadJournal() error {
	s := out.session
	a := s.account
	var list []*outgoing
	var obsolete []uint64
	latest := make(map[uint16]*outgoing)
	err := a.js.Walk(outStream, s.journalSubject(), 0, func(m *api.StoredMsg) bool {
		o := decodeJournal(m.Header, m.Data)
		if o == nil {
			obsolete = append(obsolete, m.Seq)
			return true
		}
		latest[o.ID] = o
		o.journal = m.Seq
		list = append(list, o)
		return true
	})
	err = cmp.Or(err, out.acknowledgeJournaled(list))
	list = slices.DeleteFunc(list, func(o *outgoing) bool {
		drop := latest[o.ID] != o || o.phase == finished || out.transformedForOther(o)
		if drop {
			obsolete = append(obsolete, o.journal)
		}
		return drop
	})
	for _, seq := range obsolete {
		err = cmp.Or(err, a.js.DeleteMessage(outStream, seq))
	}
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range list {
		out.lastOrder++
		out.byID[o.ID] = o
		o.order = out.lastOrder
		if o.phase == released {
			o.admitted = true
			out.admitted++
			continue
		}
		o.phase = queued
		out.queue = append(out.queue, o)
	}
	return nil
}

// transformedForOther reports whether a message in the journal has what deliver transforms let another user see.
func (out *outbound) transformedForOther(o *outgoing) bool {
	s := out.session
	user := field(o.Header, fieldUser)
	return len(user) > 0 && string(user) != fieldValue(s.user()) &&
		s.account.manager.core.Transforms().DeliverReadsSubscriber()
}

// acknowledgeJournaled acknowledges the originals of the journal's messages, in case a failure has prevented that. If a
// consumer has forgotten a delivery, the message was never sent and will come again, so it is marked as finished.
func (out *outbound) acknowledgeJournaled(list []*outgoing) error {
	s := out.session
	consumers := make(map[string]*api.ConsumerInfo)
	var acks []string
	for _, o := range list {
		info, ok := jsclient.ParseDelivery([]byte(o.ack))
		if !ok {
			continue
		}
		ack := o.ack
		o.origin.seq = info.StreamSeq
		o.ack = ""
		elsewhere, err := s.account.mayBeOfOtherDomain(info)
		if err != nil {
			return err
		}
		if elsewhere { // that domain may be unreachable, and must not keep the session from resuming
			s.account.acknowledge(ack, ackDone)
			continue
		}
		name := string(info.Consumer)
		state, known := consumers[name]
		if !known {
			state, err = s.account.js.ConsumerInfo(messageStream, name)
			if err != nil {
				return err
			}
			consumers[name] = state
		}
		if state != nil && info.StreamSeq > state.Delivered.Stream {
			o.phase = finished
		} else if state != nil {
			acks = append(acks, ack)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var failed error
	for _, ack := range acks {
		s.requestLocked("AK", ack, nil, nil, ackDone, func(_ []byte, err error) { failed = cmp.Or(failed, err) })
	}
	s.awaitLocked(func() bool { return false })
	return cmp.Or(failed, s.account.manager.ctx.Err())
}

// restoreRetained queues the current retained messages of the subjects whose deliveries were open.
func (out *outbound) restoreRetained(unacked []unackedRecord) error {
	s := out.session
	unacked = slices.DeleteFunc(slices.Clone(unacked), func(u unackedRecord) bool { return u.Retained == "" })
	if len(unacked) == 0 {
		return nil
	}
	feed, err := s.account.retained.currentForClient()
	if err != nil {
		return err
	}
	for _, u := range unacked {
		other := func(m *retainedMessage) bool { return m.subject != u.Retained }
		list, err := s.subs.retainedFor(feed, Subscription{Subject: u.Retained, QoS: max(u.QoS, 1)}, other)
		if err != nil {
			return err
		}
		s.mu.Lock()
		for _, o := range list {
			if o.retained != u.Retained || o.QoS == 0 {
				continue
			}
			if u.ID != 0 && out.byID[u.ID] == nil {
				out.byID[u.ID] = o
				o.ID = u.ID
				o.Dup = true
			}
			out.queue = append(out.queue, o)
		}
		s.mu.Unlock()
	}
	return nil
}

// retryUnacked makes a consumer deliver its unacknowledged messages again without waiting for its ack wait. JetStream
// does not list them, but ignores a negative acknowledgement of any other message.
func (a *account) retryUnacked(info *api.ConsumerInfo) error {
	if info.NumAckPending == 0 {
		return nil
	}
	first, last := info.AckFloor.Stream+1, info.Delivered.Stream
	ackSubject := func(seq uint64) string {
		return fmt.Sprintf("%s%s.%s.1.%d.%d.0.0",
			jsclient.AckPrefix, messageStream, info.Config.Durable, seq, info.Delivered.Consumer)
	}
	b := newBatch()
	isPage := len(info.Config.FilterSubjects) > 0 // JetStream cannot look for several filters at once
	if isPage {
		first = max(first, last-min(last, maxPageRetries))
	}
	if isPage || last-first < maxBlindRetries {
		for seq := first; seq < last; seq++ {
			b.publish(ackSubject(seq), ackRetry)
		}
	} else if err := a.js.Walk(messageStream, info.Config.FilterSubject, first, func(m *api.StoredMsg) bool {
		if m.Seq < last {
			b.publish(ackSubject(m.Seq), ackRetry)
		}
		return m.Seq < last
	}); err != nil {
		return err
	}
	a.requester.send(b)
	_, err := a.requester.roundTrip("AK", ackSubject(last), nil, ackRetry)
	return err
}

// restoreLocked gives a redelivered message the identifier and the DUP flag of its earlier transmission.
func (out *outbound) restoreLocked(o *outgoing, redelivered bool) {
	r := out.recovery
	if r == nil {
		return
	}
	id := r.ids[o.origin]
	delete(r.ids, o.origin)
	if reserved := out.byID[id]; reserved != nil && reserved.Subject == nil && reserved.phase == queued {
		out.byID[id] = o
		o.ID = id
		o.Dup = true
		o.QoS = 1
	} else {
		o.Dup = redelivered && !r.complete && o.QoS == 1
	}
}

// countRecoveredLocked notes the arrival of a message, and ends the recovery after the last one.
func (out *outbound) countRecoveredLocked(from origin) {
	r := out.recovery
	if r == nil {
		return
	}
	if from.consumer != "" && from.seq <= r.delivered[from.consumer] {
		r.missing[from.consumer]--
		if r.missing[from.consumer] <= 0 {
			delete(r.missing, from.consumer)
		}
	}
	if r.started && len(r.missing) == 0 && !out.transforming {
		out.endRecoveryLocked()
	}
}

func (out *outbound) endRecoveryLocked() {
	s := out.session
	if out.recovery == nil || s.closed.Load() {
		return
	}
	s.account.manager.wheel.Stop(&out.recovery.timer)
	for _, c := range out.consumers { // the copies that have not come again were acknowledged
		c.reached = max(c.reached, out.recovery.delivered[c.config.Durable])
	}
	out.passArrivalsLocked()
	for _, id := range out.recovery.ids {
		if o := out.byID[id]; o != nil && o.Subject == nil && o.phase == queued {
			delete(out.byID, id)
		}
	}
	out.recovery = nil
	slices.SortStableFunc(out.queue, func(a, b *outgoing) int {
		if a.Dup != b.Dup { // those that were sent come first, which keeps each consumer's order
			if a.Dup {
				return -1
			}
			return 1
		}
		return cmp.Or(cmp.Compare(a.origin.seq, b.origin.seq), cmp.Compare(a.ID, b.ID))
	})
	out.pausedAt = len(out.queue)
}

// startLocked repeats the open PUBRELs, and puts the retained messages with QoS above 0 before those that came
// during the pause.
func (out *outbound) startLocked() {
	s := out.session
	now := s.account.manager.now()
	if out.admitted > 0 {
		for _, o := range out.inOrder() {
			if o.phase == released && o.sentAt.IsZero() {
				o.sentAt = now
				s.writeAckLocked(PubRel, o.ID, Success)
			}
		}
	}
	acknowledged := slices.DeleteFunc(out.retained, func(o *outgoing) bool { return o.QoS == 0 })
	out.queue = slices.Insert(out.queue, min(out.pausedAt, len(out.queue)), acknowledged...)
	out.retained = nil
	s.flushLocked()
}

// suspendLocked notes the open deliveries in the record of a session whose connection has ended, and returns the
// messages of shared subscriptions to their groups.
func (out *outbound) suspendLocked(next *record) {
	s := out.session
	s.account.manager.wheel.Stop(&out.timer)
	s.account.manager.wheel.Stop(&out.reloadTimer)
	s.account.manager.wheel.Stop(&out.copyTimer)
	next.LastID = out.lastID
	note := func(u unackedRecord) {
		if len(next.Unacked) < maxUnackedRecords {
			next.Unacked = append(next.Unacked, u)
		}
	}
	if r := out.recovery; r != nil {
		for from, id := range r.ids {
			note(unackedRecord{ID: id, Consumer: from.consumer, Seq: from.seq})
		}
	}
	for _, o := range out.inOrder() {
		switch {
		case o.journal != 0 || o.shared || o.phase == finished:
		case o.retained != "":
			note(unackedRecord{ID: o.ID, Retained: o.retained, QoS: o.QoS})
		case o.ack != "" && (o.phase == sent || o.Dup):
			note(unackedRecord{ID: o.ID, Consumer: o.origin.consumer, Seq: o.origin.seq})
		}
	}
	for _, o := range slices.Concat(out.queue, out.retained) {
		if o.retained != "" && o.ID == 0 && o.QoS > 0 {
			note(unackedRecord{Retained: o.retained, QoS: o.QoS})
		}
	}
	out.returnSharedLocked(func(*outgoing) bool { return true })
	s.flushLocked()
}
