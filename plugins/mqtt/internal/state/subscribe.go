package state

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
	"github.com/trellismq/trellis/sdk/auth"
)

// Subscriptions returns the filters of the session, in the order of their subjects. At level 4 they have no options.
func (s *Session) Subscriptions() []Subscription {
	s.changing.acquire()
	defer s.changing.release()
	return s.listFilters()
}

// prepareFilters has the filters of a resumed session decided. It must precede the deliveries, which discard the
// messages of a filter that is not allowed. The caller holds s.changing.
func (s *Session) prepareFilters() error {
	if _, _, rules, _ := s.conn.Grant(); rules == nil || len(rules.Subscribe.Authorize) == 0 {
		return nil
	}
	filters := s.listFilters()
	s.conn.ExpectOperations(func(yield func(session.Step) bool) {
		for _, sub := range filters {
			parent, _ := topic.Parent(sub.Subject)
			if !yield(session.SubscribeStep(sub.Subject, parent, sub.Share)) {
				return
			}
		}
	})
	for _, sub := range filters {
		parent, _ := topic.Parent(sub.Subject) // the same subject if there is none
		for _, name := range []string{sub.Subject, parent} {
			allowed := s.preparePinned(name, sub.Share)
			if !allowed {
				break
			}
		}
		if s.conn.IsClosed() {
			return errors.New("the connection has closed before the filters of its session were authorized")
		}
	}
	return nil
}

// preparePinned reports whether a subscription is allowed, with a yes that no later answer can evict.
func (s *Session) preparePinned(name, share string) bool {
	for s.conn.PrepareSubscription(name, share) {
		isPinned := s.conn.PinPermit(auth.Subscribe, name, share)
		if isPinned {
			return true
		}
	}
	return false
}

// listFilters is Subscriptions for a caller that holds s.changing.
func (s *Session) listFilters() []Subscription {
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
	for _, p := range s.subs.pages {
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
func (s *Session) Subscribe(requested []Subscription) []error {
	s.mu.Lock()
	s.flushLocked()
	s.paused = true
	if s.out != nil {
		s.out.pausedAt = len(s.out.queue)
	}
	s.mu.Unlock()
	distinct, positions := lastOfEach(requested)
	errs := make([]error, len(requested))
	var wantRetained []Subscription
	err := s.subs.change(func(d *draft) {
		failures, seen := d.add(distinct), make([]bool, len(distinct))
		for i, sub := range requested {
			n := positions[i]
			isNew := !seen[n] && s.subs.filters.Get(sub.Subject) == nil
			seen[n] = true
			errs[i] = failures[n]
			if errs[i] == nil && sub.Share == "" && (sub.RetainHandling == 0 || sub.RetainHandling == 1 && isNew) {
				wantRetained = append(wantRetained, sub)
			}
		}
	})
	if err == nil && len(wantRetained) > 0 {
		err = s.subs.collectRetained(wantRetained)
	}
	if err != nil {
		s.fail(err)
		for i := range errs {
			errs[i] = err
		}
	}
	return errs
}

// lastOfEach returns the last subscription to each filter, and for each request the index of its filter among those.
func lastOfEach(requested []Subscription) (distinct []Subscription, positions []int) {
	known := make(map[[2]string]int)
	for _, sub := range requested {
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

// Unsubscribe removes the filters with the Subject and Share of requested. It blocks.
func (s *Session) Unsubscribe(requested []Subscription) {
	err := s.subs.change(func(d *draft) {
		for _, sub := range requested {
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
