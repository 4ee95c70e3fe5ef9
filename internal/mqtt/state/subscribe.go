package state

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/mqtt/topic"
)

// Subscriptions returns the filters of the session, in the order of their subjects. At level 4 they have no options.
func (s *Session) Subscriptions() []Subscription {
	s.changing.acquire()
	defer s.changing.release()
	r := s.record
	var list []Subscription
	add := func(share, filter string, qos uint8, o filterOptions) {
		if s.level < 5 {
			o = filterOptions{}
		}
		list = append(list, Subscription{filter, share, qos, o.NoLocal, o.RetainAsPublished, o.RetainHandling, o.ID})
	}
	for filter, qos := range r.Subs {
		if !isPageKey(filter) {
			add("", filter, qos, r.Options[filter])
		}
	}
	for _, p := range s.pages {
		for _, f := range p.filters {
			add("", f.subject, f.qos, f.options)
		}
	}
	slices.SortFunc(list, func(a, b Subscription) int { return strings.Compare(a.Subject, b.Subject) })
	for _, key := range slices.Sorted(maps.Keys(r.Shares)) {
		share, filter, _ := strings.Cut(key, "/")
		add(share, filter, r.Shares[key].QoS, r.Shares[key])
	}
	return list
}

// Subscribe adds or replaces filters, and returns an error or nil for each. A filter that fails leaves nothing behind.
// Deliveries then wait for Start, which sends the retained messages first. It blocks.
func (s *Session) Subscribe(subs []Subscription) []error {
	s.mu.Lock()
	s.flushLocked()
	s.paused = true
	if s.out != nil {
		s.out.pausedAt = len(s.out.queue)
	}
	s.mu.Unlock()
	distinct, positions := lastOfEach(subs)
	errs := make([]error, len(subs))
	var wantRetained []Subscription
	err := s.change(func(d *draft) {
		failures, seen := d.add(distinct), make([]bool, len(distinct))
		for i, sub := range subs {
			n := positions[i]
			isNew := !seen[n] && s.filters.Get(sub.Subject) == nil
			seen[n] = true
			errs[i] = failures[n]
			if errs[i] == nil && sub.Share == "" && (sub.RetainHandling == 0 || sub.RetainHandling == 1 && isNew) {
				wantRetained = append(wantRetained, sub)
			}
		}
	})
	if err == nil && len(wantRetained) > 0 {
		err = s.collectRetained(wantRetained)
	}
	if err != nil {
		s.fail(err)
		for i := range errs {
			errs[i] = err
		}
	}
	return errs
}

// lastOfEach returns the last subscription to each filter, and for each of subs the index of its filter among those.
func lastOfEach(subs []Subscription) (distinct []Subscription, positions []int) {
	known := make(map[[2]string]int)
	for _, sub := range subs {
		key := [2]string{sub.Share, sub.Subject}
		n, ok := known[key]
		if !ok {
			n = len(distinct)
			known[key] = n
			distinct = append(distinct, sub)
		}
		distinct[n] = sub
		positions = append(positions, n)
	}
	return distinct, positions
}

// Unsubscribe removes the filters with the Subject and Share of subs. It blocks.
func (s *Session) Unsubscribe(subs []Subscription) {
	err := s.change(func(d *draft) {
		for _, sub := range subs {
			d.remove(sub)
		}
	})
	if err != nil {
		s.fail(err)
	}
}

// consumerFilters returns the subject filters of a topic filter's consumers, by their keys in record.Consumers.
func consumerFilters(filter string) map[string]string {
	filters := map[string]string{filter: messagePrefix + filter}
	if parent, ok := topic.Parent(filter); ok {
		filters[parent+parentSuffix] = messagePrefix + parent
	}
	return filters
}

// listen subscribes to the consumer with a key of record.Consumers.
func (s *Session) listen(key string, config *consumerConfig) (err error) {
	c := &consumer{session: s, filter: filterOf(key), config: config}
	s.mu.Lock()
	put(&s.outboundLocked().consumers, key, c)
	s.out.noteAckWait(config)
	s.mu.Unlock()
	c.tag, err = s.account.listen(config.DeliverSubject, "", c)
	return err
}

func (out *outbound) noteAckWait(config *consumerConfig) {
	if config.AckWait > 0 {
		out.ackWait = min(config.AckWait, cmp.Or(out.ackWait, config.AckWait))
	}
}

// listenPubRel keeps the PUBREL consumer active. It only retains the journal, which the session reads directly.
func (s *Session) listenPubRel(config *consumerConfig) error {
	s.mu.Lock()
	s.outboundLocked().pubRel = config.DeliverSubject
	s.mu.Unlock()
	return s.account.service.SubscribeTagged(tagIgnored, s.account.name, config.DeliverSubject, "")
}

// unlisten ends the subscription to a consumer that is being deleted. It drops the messages that were not sent yet,
// unless at level 5 they also stand for another filter.
func (s *Session) unlisten(key string) {
	s.mu.Lock()
	out := s.outboundLocked()
	c := out.consumers[key]
	delete(out.consumers, key)
	s.mu.Unlock()
	if c == nil {
		return
	}
	s.account.unlisten(c.tag, c.config.DeliverSubject, "")
	s.mu.Lock()
	defer s.mu.Unlock()
	for from, o := range out.byOrigin {
		if from.consumer != c.config.Durable {
			continue
		}
		o.ack = ""
		if o.QoS == 1 && o.phase == sent || o.phase == queued && !s.stillWantedLocked(o) {
			s.finishLocked(o)
		}
	}
	if out.recovery != nil {
		delete(out.recovery.missing, c.config.Durable)
		s.countRecoveredLocked(origin{})
	}
	s.flushLocked()
}

func (s *Session) stillWantedLocked(o *outgoing) bool {
	return s.level >= 5 && !s.filters.Match(subject.View(o.Subject), func(f *filterEntry) bool { return f.qos == 0 })
}

// stopListening ends all subscriptions to consumers.
func (s *Session) stopListening() {
	s.mu.Lock()
	out := s.out
	s.mu.Unlock()
	if out == nil {
		return
	}
	a := s.account
	for _, c := range out.consumers {
		a.unlisten(c.tag, c.config.DeliverSubject, "")
	}
	for key := range out.shares {
		s.leaveGroup(key)
	}
	if out.pubRel != "" {
		a.unlisten(tagIgnored, out.pubRel, "")
	}
}
