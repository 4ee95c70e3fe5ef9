package server

import (
	"iter"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
)

// filter is one subscription of the client.
type filter struct {
	state.Subscription
	order     uint64 // in which the filters were added
	round     uint32 // of the held deliveries, when it was added
	confirmed bool   // the session has it too
	storedQoS byte   // in the session
}

// filterTable is the filters of one connection. Its goroutine changes it, and publishers read it.
type filterTable struct {
	mu        sync.RWMutex
	byKey     map[string]*filter   // by the keys of their core subscriptions
	wildcards topic.Index[*filter] // those that are not shared
	added     uint64
	// lastFirst is the oldest filter of a recent match, or nil. It saves each of many overlapping filters the search.
	lastFirst atomic.Pointer[filter]
}

// keyOf returns the key of a filter's first core subscription.
func keyOf(sub state.Subscription) string {
	if sub.Share == "" {
		return sub.Subject
	}
	return sub.Subject + " share " + sub.Share
}

// coreSubscriptions yields the subject and the key of each core subscription of a filter: "#" also matches the level
// above it.
func coreSubscriptions(sub state.Subscription) iter.Seq2[string, string] {
	return func(yield func(subject, key string) bool) {
		if !yield(sub.Subject, keyOf(sub)) {
			return
		}
		if parent, ok := topic.Parent(sub.Subject); ok {
			yield(parent, keyOf(state.Subscription{Subject: parent + " fwc", Share: sub.Share}))
		}
	}
}

func (t *filterTable) has(sub state.Subscription) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.byKey[keyOf(sub)] != nil
}

func (t *filterTable) add(sub state.Subscription, round uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.added++
	f := &filter{Subscription: sub, order: t.added, round: round}
	if t.byKey == nil {
		t.byKey = make(map[string]*filter)
	}
	for _, key := range coreSubscriptions(sub) {
		t.byKey[key] = f
	}
	if sub.Share == "" && strings.ContainsAny(sub.Subject, "*>") {
		t.wildcards.Set(sub.Subject, f)
	}
}

// prepareChange reports whether the filter exists. It applies a lower QoS at once and leaves a higher one to confirm,
// so that the core delivers every message that the session does not.
func (t *filterTable) prepareChange(sub state.Subscription) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.byKey[keyOf(sub)]
	if f != nil {
		f.QoS = min(f.QoS, sub.QoS)
	}
	return f != nil
}

// confirm applies the options that the session has accepted for a filter of the table.
func (t *filterTable) confirm(sub state.Subscription) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.byKey[keyOf(sub)]
	f.Subscription = sub
	f.confirmed = true
	f.storedQoS = sub.QoS
}

// rollBack undoes a change that was not confirmed, and reports whether the filter must be removed.
func (t *filterTable) rollBack(sub state.Subscription) (remove bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.byKey[keyOf(sub)]
	if f != nil {
		f.QoS = f.storedQoS
	}
	return f != nil && !f.confirmed
}

func (t *filterTable) remove(sub state.Subscription) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, key := range coreSubscriptions(sub) {
		delete(t.byKey, key)
	}
	if sub.Share == "" {
		t.wildcards.Delete(sub.Subject)
	}
	t.lastFirst.Store(nil)
}

// match is what the filters of a client make of one message.
type match struct {
	first  *filter // the oldest; nil if the client does not get the message
	qos    byte
	retain bool // a filter has the Retain As Published option
	round  uint32
	ids    []uint32

	share, subject string // of first
}

func (m *match) add(f *filter, own bool) {
	if own && f.NoLocal {
		return
	}
	if m.first == nil || f.order < m.first.order {
		m.first = f
		m.round = f.round
		m.share = f.Share
		m.subject = f.Subject
	}
	m.qos = max(m.qos, f.QoS)
	m.retain = m.retain || f.RetainAsPublished
	if f.ID > 0 {
		m.ids = append(m.ids, f.ID)
	}
}

func (f *filter) matches(name []byte) bool { return topic.Matches(f.Subject, subject.View(name)) }

// delivers reports whether f, which may be nil, delivers a message in place of another filter.
func (f *filter) delivers(other *filter, name []byte, own bool) bool {
	return f != nil && f.order < other.order && !(own && f.NoLocal) && f.matches(name)
}

// lookup fills in m for a message that arrives on the core subscription with the given key, and reports whether that
// subscription delivers it. With merge, the oldest of overlapping filters delivers one copy for them all. own says
// that the client published the message.
func (t *filterTable) lookup(m *match, key, name []byte, own, merge bool) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	f := t.byKey[string(key)]
	switch {
	case f == nil:
		return false
	case !merge || f.Share != "" || t.wildcards.Len() == 0 || t.added == 1,
		!f.matches(name): // a transform has changed the subject
		m.add(f, own)
	case t.lastFirst.Load().delivers(f, name, own):
		return false
	default:
		t.matchLocked(m, name, own)
		if m.first != f {
			t.lastFirst.Store(m.first)
		}
	}
	return m.first == f
}

// matchAll fills in m with the filters that match a subject and are not shared, and reports whether there are any.
func (t *filterTable) matchAll(m *match, name []byte) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	t.matchLocked(m, name, false)
	return m.first != nil
}

func (t *filterTable) matchLocked(m *match, name []byte, own bool) {
	exact := t.byKey[string(name)]
	if exact != nil {
		m.add(exact, own)
	}
	t.wildcards.Match(subject.View(name), func(f *filter) bool {
		if f != exact {
			m.add(f, own)
		}
		return true
	})
}
