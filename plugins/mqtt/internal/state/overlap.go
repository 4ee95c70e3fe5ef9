package state

import (
	"cmp"
	"slices"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
)

// At level 5, a client gets one copy of a message for all matching filters, and the consumer of each filter delivers
// one. A message waits until all of them have come. One is sent, and the others are its spares, which are acknowledged
// together with it. The consumers thus agree on what the client has got, so that any filter can be removed at any time
// without a loss or a repeat. The messages of each consumer keep their order, and hold up only the consumers that have
// copies of them. This cannot deadlock: the lowest sequence waits behind no other message, and no window of a consumer
// that has yet to deliver it can be full of later ones. overlap_check.go ends the wait for a copy that never comes.

// arrival is a consumer's message that waits for its other copies.
type arrival struct {
	*outgoing
	redelivered bool
}

// arriveLocked takes a new message of a consumer, which has its source.
func (out *outbound) arriveLocked(c *consumer, o *outgoing, redelivered bool) {
	out.trackLocked(o)
	if len(c.arrivals) == 0 {
		out.waiting = append(out.waiting, c)
	}
	at, _ := slices.BinarySearchFunc(c.arrivals, o.origin.seq, func(a arrival, seq uint64) int {
		return cmp.Compare(a.origin.seq, seq)
	})
	c.arrivals = slices.Insert(c.arrivals, at, arrival{o, redelivered})
	if at == 0 {
		c.blocker = nil
	}
}

// passArrivalsLocked queues the first messages of each consumer of which all copies have come.
func (out *outbound) passArrivalsLocked() {
	for progress := true; progress; {
		progress = false
		for _, c := range out.waiting {
			for len(c.arrivals) > 0 && !out.isBlockedLocked(c) {
				out.passFirstLocked(c)
				progress = true
			}
		}
	}
	out.waiting = slices.DeleteFunc(out.waiting, func(c *consumer) bool { return len(c.arrivals) == 0 })
	if len(out.waiting) > 0 {
		out.armCopyCheckLocked()
	}
}

// isBlockedLocked reports whether the first arrival of a consumer has to wait, and sets its blocker.
func (out *outbound) isBlockedLocked(c *consumer) bool {
	first := c.arrivals[0].outgoing
	if c.blocker != nil && c.blocker.blocks(first.origin.seq) {
		return true
	}
	c.blocker = nil
	return !out.eachOtherFilterLocked(first, func(f *filterEntry, key string) bool {
		other := out.consumers[key]
		switch {
		case first.origin.seq <= f.options.Since: // the message is older than the filter
			return true
		case other == nil: // if the record has the consumer, the session is about to subscribe to it
			return out.session.record.Consumers[key] == nil
		case other.blocks(first.origin.seq):
			c.blocker = other
			return false
		default:
			return true
		}
	})
}

// blocks reports whether the consumer has yet to deliver its copy of a message, or has an earlier message waiting.
func (c *consumer) blocks(seq uint64) bool {
	return c.isAwaited(seq) || len(c.arrivals) > 0 && c.arrivals[0].origin.seq < seq
}

func (c *consumer) isAwaited(seq uint64) bool {
	return c.reached < seq && c.idleChecks < maxIdleChecks
}

// eachOtherFilterLocked visits the filters besides its source that have a consumer for a message, with the key of that
// consumer. It stops and reports false when visit does.
func (out *outbound) eachOtherFilterLocked(o *outgoing, visit func(f *filterEntry, key string) bool) bool {
	s := out.session
	if s.level < 5 || len(s.record.Consumers) < 2 {
		return true
	}
	return s.subs.filters.Match(subject.View(o.Subject), func(f *filterEntry) bool {
		return f.subject == o.source || f.qos == 0 || visit(f, f.consumerKey(o.Subject))
	})
}

// passFirstLocked takes the first arrival of a consumer and its other copies, and queues those that are to be sent.
func (out *outbound) passFirstLocked(c *consumer) {
	first := c.takeFirst()
	copies := append(make([]arrival, 0, 4), first)
	out.eachOtherFilterLocked(first.outgoing, func(_ *filterEntry, key string) bool {
		other := out.consumers[key]
		if other != nil && len(other.arrivals) > 0 && other.arrivals[0].origin.seq == first.origin.seq {
			copies = append(copies, other.takeFirst())
		}
		return true
	})
	out.passCopiesLocked(copies)
}

func (c *consumer) takeFirst() arrival {
	c.blocker = nil
	return shift(&c.arrivals)
}

// consumerKey returns the key in record.Consumers of the consumer that delivers a subject which f matches.
func (f *filterEntry) consumerKey(name []byte) string {
	if f.page != "" {
		return f.page
	}
	if subject.Matches(f.subject, name) {
		return f.subject
	}
	parent, _ := topic.Parent(f.subject)
	return parent + parentSuffix
}

// passCopiesLocked queues those copies of one message that are to be sent.
func (out *outbound) passCopiesLocked(copies []arrival) {
	var supplier *outgoing
	var spares []*outgoing
	for _, a := range copies {
		switch out.session.subs.applyFiltersLocked(a.outgoing) {
		case unwanted:
			out.finishLocked(a.outgoing)
		case spare:
			spares = append(spares, a.outgoing)
		case supplies:
			supplier = a.outgoing
			out.restoreLocked(supplier, a.redelivered)
			out.enqueueLocked(supplier)
		}
	}
	if supplier == nil { // the older filter's copy has gone its way without them
		out.finishAllLocked(spares)
		return
	}
	for _, o := range spares {
		out.uncountLocked(o)
		o.evict()
		o.content = elsewhere
	}
	supplier.spares = spares
}

func (out *outbound) finishAllLocked(list []*outgoing) {
	for _, o := range list {
		if o.phase != finished {
			out.finishLocked(o)
		}
	}
}

// followFiltersLocked drops the copies of the filters that no longer have a consumer, as far as others stand in.
func (out *outbound) followFiltersLocked() {
	subs := &out.session.subs
	isOrphan := func(o *outgoing) bool { return subs.storedFilterLocked(o.source) == nil }
	for _, c := range out.waiting {
		var kept []arrival
		for _, a := range c.arrivals {
			if isOrphan(a.outgoing) {
				out.finishLocked(a.outgoing)
			} else {
				kept = append(kept, a)
			}
		}
		c.arrivals = kept
		c.blocker = nil
	}

	var orphans []*outgoing
	for _, o := range out.byOrigin {
		isJournaled := o.phase == storing || o.journal != 0 // the journal acknowledges all its copies
		if len(o.spares) > 0 && !isJournaled && isOrphan(o) {
			orphans = append(orphans, o)
		}
	}
	for _, o := range orphans {
		if heir := subs.oldestLocked(o.spares); heir != nil {
			out.handOverLocked(o, heir)
		}
	}
	out.passArrivalsLocked()
}

// oldestLocked returns the open copy whose filter would supply the message now, or nil.
func (subs *subscriptions) oldestLocked(copies []*outgoing) (oldest *outgoing) {
	var oldestFilter *filterEntry
	for _, o := range copies {
		f := subs.storedFilterLocked(o.source)
		if f != nil && o.phase != finished && (oldest == nil || f.olderThan(oldestFilter)) {
			oldest = o
			oldestFilter = f
		}
	}
	return oldest
}

// handOverLocked makes a delivery that of a spare's consumer, and acknowledges its former copy.
func (out *outbound) handOverLocked(o, heir *outgoing) {
	o.origin, heir.origin = heir.origin, o.origin
	o.ack, heir.ack = heir.ack, o.ack
	o.source = heir.source
	out.byOrigin[o.origin] = o
	out.byOrigin[heir.origin] = heir
	out.finishLocked(heir)
	if o.content == requested { // from the former consumer
		o.content = evicted
	}
}
