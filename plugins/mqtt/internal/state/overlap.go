package state

import (
	"cmp"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/streams/mqtt/topic"
)

// At level 5, a client gets one copy of a message for all matching filters, and the consumer of each filter delivers
// one. A message waits until all of them have come. One is sent, and the others are its spares, which are acknowledged
// together with it. The consumers thus agree on what the client has got, so that any filter can be removed at any time
// without a loss or a repeat. The message with the lowest sequence goes first, because no consumer's window can be
// full of messages that wait behind it.

// copyCheckInterval is the time between two checks of a consumer whose copy is awaited.
const copyCheckInterval = 3 * time.Second

// activity says whether the copies of a consumer are worth waiting for. One may never come, for example because the
// message has expired in between.
type activity uint8

const (
	delivering activity = iota
	quiet               // it had room in its window at the last check, and has delivered nothing since
	silent              // the same at two checks; it is not waited for until it delivers again
)

// arrival is a consumer's message that waits for its other copies.
type arrival struct {
	*outgoing
	redelivered bool
}

// arriveLocked takes a new message of a consumer, which has its source.
func (out *outbound) arriveLocked(o *outgoing, redelivered bool) {
	out.trackLocked(o)
	at, _ := slices.BinarySearchFunc(out.arrivals, o.origin.seq, func(a arrival, seq uint64) int {
		return cmp.Compare(a.origin.seq, seq)
	})
	out.arrivals = slices.Insert(out.arrivals, at, arrival{o, redelivered})
}

// passArrivalsLocked queues the first messages of which all copies have come.
func (out *outbound) passArrivalsLocked() {
	for len(out.arrivals) > 0 {
		first := out.arrivals[0].outgoing
		if len(out.awaitedLocked(first)) > 0 {
			out.armCopyCheckLocked()
			return
		}
		count := 1
		for count < len(out.arrivals) && out.arrivals[count].origin.seq == first.origin.seq {
			count++
		}
		out.passCopiesLocked(out.arrivals[:count])
		clear(out.arrivals[:count])
		out.arrivals = out.arrivals[count:]
	}
	out.arrivals = nil
}

// awaitedLocked returns the keys of the consumers that have yet to deliver their copy of a message.
func (out *outbound) awaitedLocked(o *outgoing) (keys []string) {
	s := out.session
	if s.level < 5 || len(s.record.Consumers) < 2 {
		return nil
	}
	s.subs.filters.Match(subject.View(o.Subject), func(f *filterEntry) bool {
		if f.subject == o.source || f.qos == 0 || o.origin.seq <= f.options.Since {
			return true
		}
		key := f.consumerKey(o.Subject)
		c := out.consumers[key]
		isStarting := c == nil && s.record.Consumers[key] != nil
		if isStarting || c != nil && c.reached < o.origin.seq && c.activity != silent {
			keys = append(keys, key)
		}
		return true
	})
	return keys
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
	var kept []arrival
	for _, a := range out.arrivals {
		if isOrphan(a.outgoing) {
			out.finishLocked(a.outgoing)
		} else {
			kept = append(kept, a)
		}
	}
	out.arrivals = kept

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

func (out *outbound) armCopyCheckLocked() {
	if out.awaitsCopies {
		return
	}
	out.awaitsCopies = true
	out.session.account.manager.wheel.Arm(&out.copyTimer, copyCheckInterval, func(time.Time) { go out.checkAwaited() })
}

// checkAwaited notes which awaited consumers deliver nothing although they could.
func (out *outbound) checkAwaited() {
	s := out.session
	s.mu.Lock()
	defer s.mu.Unlock()
	out.awaitsCopies = false
	if !s.activeLocked() || len(out.arrivals) == 0 {
		return
	}
	open := make(map[string]int)
	for from := range out.byOrigin {
		open[from.consumer]++
	}
	for _, key := range out.awaitedLocked(out.arrivals[0].outgoing) {
		c := out.consumers[key]
		switch {
		case c == nil: // it is about to be subscribed to
		case c.config.MaxAckPending > 0 && open[c.config.Durable] >= c.config.MaxAckPending: // it waits for the client
		case c.activity == delivering:
			c.activity = quiet
		default:
			c.activity = silent
		}
	}
	out.passArrivalsLocked()
	s.flushLocked()
}
