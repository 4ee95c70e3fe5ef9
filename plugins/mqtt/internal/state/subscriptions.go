package state

import (
	"slices"
	"strings"
	"sync/atomic"

	permissions "github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
)

// subscriptions is the filters of a session, from its record and its pages. A [draft] changes them.
type subscriptions struct {
	session *Session
	filters topic.Index[*filterEntry] // those that are not shared; changed with both Session.changing and mu held
	pages   map[string]*page          // by key; guarded by Session.changing
	// memberPermissions are those that the records of the shared subscriptions reflect.
	memberPermissions atomic.Pointer[permissions.Permissions]
}

// mayReceiveLocked reports whether the client's permissions let it receive a subject through any subscription.
func (subs *subscriptions) mayReceiveLocked(name []byte) bool {
	s := subs.session
	if s.conn.MayReceive(subject.View(name), "", name) {
		return true
	}
	for key := range s.record.Shares {
		queue, filter, _ := strings.Cut(key, "/")
		if topic.Matches(filter, subject.View(name)) && s.conn.MayReceive(filter, queue, name) {
			return true
		}
	}
	// An authorizer's yes is for a filter, and not for each subject that it matches.
	return !subs.filters.Match(subject.View(name), func(f *filterEntry) bool {
		filter := f.subject
		if !subject.Matches(filter, name) {
			filter, _ = topic.Parent(filter)
		}
		return !s.conn.MayReceive(filter, "", name)
	})
}

// sourceLocked returns the filter for which a consumer has delivered a message, or nil if it is no longer wanted.
// key is that of the filter or of a page.
func (subs *subscriptions) sourceLocked(key string, o *outgoing) (source *filterEntry) {
	name := subject.View(o.Subject)
	if !isPageKey(key) {
		if topic.Hides(key, name) || name == mqttcopy.Withheld {
			return nil
		}
		return subs.filters.Get(key)
	}
	subs.filters.Match(name, func(f *filterEntry) bool {
		if f.page == key && f.qos > 0 && o.origin.seq > f.options.Since {
			source = f
		}
		return source == nil
	})
	return source
}

// storedFilterLocked returns a filter if the session has it with QoS above 0, and otherwise nil.
func (subs *subscriptions) storedFilterLocked(filter string) *filterEntry {
	if f := subs.filters.Get(filter); f != nil && f.qos > 0 {
		return f
	}
	return nil
}

// role says what the copy of a message is for that a consumer has delivered.
type role uint8

const (
	unwanted role = iota
	spare         // an older filter supplies the message
	supplies      // it is sent
)

// applyFiltersLocked sets the QoS, RETAIN flag and subscription identifiers of a message that the consumer of a filter
// or a page has delivered.
//
// Level 5 gets one copy for all matching filters. The oldest filter supplies it, because its consumer has every message
// that the others have.
func (subs *subscriptions) applyFiltersLocked(o *outgoing) role {
	s := subs.session
	source, retain := subs.storedFilterLocked(o.source), o.Retain
	o.Retain = false
	if source == nil || !s.conn.MayReceive(source.subject, "", o.Subject) {
		return unwanted
	}
	if s.level < 5 {
		o.QoS = min(o.QoS, source.qos)
		return supplies
	}
	own, granted := o.own, source.qos
	if own && source.options.NoLocal {
		return unwanted
	}
	isOldest := subs.filters.Match(subject.View(o.Subject), func(f *filterEntry) bool {
		if f != source && (own && f.options.NoLocal || !s.conn.MayReceive(f.subject, "", o.Subject)) {
			return true
		}
		granted = max(granted, f.qos)
		o.Retain = o.Retain || retain && f.options.RetainAsPublished
		if f.options.ID != 0 {
			o.SubscriptionIDs = append(o.SubscriptionIDs, f.options.ID)
		}
		return f.qos == 0 || !f.olderThan(source)
	})
	slices.Sort(o.SubscriptionIDs)
	o.QoS = min(o.QoS, granted)
	if !isOldest {
		return spare
	}
	return supplies
}

func (f *filterEntry) olderThan(other *filterEntry) bool {
	since, otherSince := f.options.Since, other.options.Since
	return since < otherSince || since == otherSince && f.subject < other.subject
}

func (subs *subscriptions) stillWantedLocked(o *outgoing) bool {
	return subs.session.level >= 5 &&
		!subs.filters.Match(subject.View(o.Subject), func(f *filterEntry) bool { return f.qos == 0 })
}
