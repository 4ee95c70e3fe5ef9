package broker

import (
	"slices"
	"sync/atomic"
)

// EventKind is what happened to connections.
type EventKind uint8

// The kinds of events.
const (
	Connected    EventKind = iota // a client was let in
	Disconnected                  // a connection is over, whether it was let in or not
	Refused                       // credentials were not accepted, or are not any more
	Population                    // an account has another number of connections than before
)

// Event is one of the things that happen to connections (system account, events).
type Event struct {
	Kind    EventKind
	Account string
	// Connection is the client at that moment; nil for a Population. An event of kind
	// Refused comes before the connection is closed.
	Connection *Connection
	// Reason says why credentials were Refused, and Text what Account is told: the same,
	// unless a service of that account decided.
	Reason CloseReason
	Text   string
}

// WatchOptions say which events a watch is to get.
type WatchOptions struct {
	// Wants is asked before an event is put together. It is called by the goroutine of
	// the connection, from several of them at once, and must be quick.
	Wants func(kind EventKind, account string) bool
	// Pending is how many events may wait for their reader; default 16,384. Those that
	// come while as many wait are dropped.
	Pending int
}

const defaultPendingEvents = 16 << 10

// Watch is somebody's view of what happens to connections. It never holds one up.
type Watch struct {
	broker  *Broker
	wants   func(EventKind, string) bool
	events  chan Event
	dropped atomic.Uint64
}

// Watch begins to observe connections. Events of one connection come in order.
func (b *Broker) Watch(o WatchOptions) *Watch {
	setDefault(&o.Pending, defaultPendingEvents)
	w := &Watch{broker: b, wants: o.Wants, events: make(chan Event, o.Pending)}
	b.rewatch(func(present []*Watch) []*Watch { return append(slices.Clone(present), w) })
	return w
}

// Events are those that happened and were wanted. The channel is never closed.
func (w *Watch) Events() <-chan Event { return w.events }

// Dropped is how many events did not fit.
func (w *Watch) Dropped() uint64 { return w.dropped.Load() }

// Close ends the watch: afterwards Wants is not asked about anything that happens
// later.
func (w *Watch) Close() {
	w.broker.rewatch(func(present []*Watch) []*Watch {
		return slices.DeleteFunc(slices.Clone(present), func(o *Watch) bool { return o == w })
	})
}

// rewatch replaces the list of watches.
func (b *Broker) rewatch(change func(present []*Watch) []*Watch) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var present []*Watch
	if p := b.watches.Load(); p != nil {
		present = *p
	}
	next := change(present)
	b.watches.Store(&next)
}

// wanted returns who wants to know of an event.
func (b *Broker) wanted(kind EventKind, accountName string) []*Watch {
	all := b.watches.Load()
	if all == nil {
		return nil
	}
	var wanted []*Watch
	for _, w := range *all {
		if w.wants(kind, accountName) {
			wanted = append(wanted, w)
		}
	}
	return wanted
}

// happens tells those who want to know of an event, c being the client that it is
// about, if any.
func (b *Broker) happens(e Event, c *Client) {
	wanted := b.wanted(e.Kind, e.Account)
	if len(wanted) == 0 {
		return
	}
	if c != nil {
		e.Connection = c.last()
	}
	for _, w := range wanted {
		select {
		case w.events <- e:
		default:
			w.dropped.Add(1)
		}
	}
}

// populated tells that an account has another number of connections.
func (b *Broker) populated(sp *space) {
	b.happens(Event{Kind: Population, Account: sp.account.Name()}, nil)
}

// Interested reports whether anybody would get a message on a subject in an account: by a subscription, or as the
// response to a request that came through one or more service imports.
func (b *Broker) Interested(accountName, subject string) bool {
	sp, err := b.space(accountName)
	if err != nil {
		return false
	}
	for range mostCalls + 1 {
		if sp.interest.HasInterest(subject) {
			return true
		}
		a := sp.pending.find([]byte(subject))
		if a == nil {
			break
		}
		sp, subject = a.requester, a.reply
	}
	return false
}
