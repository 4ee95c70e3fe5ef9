package broker

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/session"
)

// EventKind is the type of an [Event].
type EventKind uint8

// The kinds of events.
const (
	Connected    EventKind = iota // a client logged in
	Disconnected                  // a connection ended, whether or not it logged in
	Refused                       // credentials were refused or revoked
	Population                    // an account's number of connections changed
)

// Event is a change in the state of a connection.
type Event struct {
	Kind    EventKind
	Account string
	// Connection is a snapshot of the client, and nil for Population. Refused precedes the close.
	Connection *Connection
	// Reason is the close reason of Refused. Text is the explanation for Account: the same, unless a service of that
	// account decided.
	Reason CloseReason
	Text   string
}

// WatchOptions select the events of a [Watch].
type WatchOptions struct {
	// Wants is asked before an event is built. Connections call it concurrently, so it must be quick.
	Wants func(kind EventKind, account string) bool
	// Pending is the capacity of the event queue; default 16,384. Events that do not fit are dropped.
	Pending int
}

const (
	defaultPendingEvents = 16 << 10
	// channelEvents is the most events that a watch's channel holds. A channel takes all its memory at once, so
	// further events wait in a backlog, which exists only during a burst.
	channelEvents = 256
)

// Watch is a subscription to connection events. It never delays a connection.
type Watch struct {
	source  *events
	wants   func(EventKind, string) bool
	queue   chan Event
	dropped atomic.Uint64
	closed  chan struct{}
	close   func() // closes closed once

	maxBacklog int
	mu         sync.Mutex
	backlog    []Event // events behind those in queue; while there are any, a goroutine runs moveBacklog
}

// Watch subscribes to connection events. Those of one connection arrive in order.
func (b *Broker) Watch(o WatchOptions) *Watch {
	setDefault(&o.Pending, defaultPendingEvents)
	w := &Watch{source: &b.events, wants: o.Wants, queue: make(chan Event, min(o.Pending, channelEvents))}
	w.maxBacklog = o.Pending - cap(w.queue)
	w.closed = make(chan struct{})
	w.close = sync.OnceFunc(func() { close(w.closed) })
	b.events.updateWatches(func(list []*Watch) []*Watch { return append(list, w) })
	return w
}

// Events returns the event queue, which is never closed.
func (w *Watch) Events() <-chan Event { return w.queue }

// Dropped returns the number of events that did not fit into the queue.
func (w *Watch) Dropped() uint64 { return w.dropped.Load() }

// Close ends the subscription. Wants is not asked about later events.
func (w *Watch) Close() {
	w.source.updateWatches(func(list []*Watch) []*Watch {
		return slices.DeleteFunc(list, func(o *Watch) bool { return o == w })
	})
	w.close()
}

// add queues an event, or drops it if too many wait.
func (w *Watch) add(e Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case len(w.backlog) == 0 && len(w.queue) < cap(w.queue):
		w.queue <- e
	case len(w.backlog) < w.maxBacklog:
		w.backlog = append(w.backlog, e)
		if len(w.backlog) == 1 {
			go w.moveBacklog(e)
		}
	default:
		w.dropped.Add(1)
	}
}

// moveBacklog moves the backlog, which begins with next, to the queue. It ends early if the watch is closed.
func (w *Watch) moveBacklog(next Event) {
	for {
		select {
		case w.queue <- next:
		case <-w.closed:
			return
		}
		w.mu.Lock()
		w.backlog[0] = Event{}
		w.backlog = w.backlog[1:]
		if len(w.backlog) == 0 {
			w.backlog = nil
			w.mu.Unlock()
			return
		}
		next = w.backlog[0]
		w.mu.Unlock()
	}
}

// events implements [session.Observer]. It feeds the watches and keeps the history of closed connections.
type events struct {
	watchesMu sync.Mutex // serializes updates
	watches   atomic.Pointer[[]*Watch]

	closed closedRing // guarded by the session registry's lock; see session.Manager.Snapshot
}

// updateWatches replaces the list with the result of update, which receives a copy.
func (ev *events) updateWatches(update func([]*Watch) []*Watch) {
	ev.watchesMu.Lock()
	defer ev.watchesMu.Unlock()
	ev.watches.Store(new(update(slices.Clone(ev.currentWatches()))))
}

func (ev *events) currentWatches() []*Watch {
	if list := ev.watches.Load(); list != nil {
		return *list
	}
	return nil
}

// emit queues e for the watches that want it, with a snapshot of c unless that is nil.
func (ev *events) emit(e Event, c *session.Conn) {
	for _, w := range ev.currentWatches() {
		if !w.wants(e.Kind, e.Account) {
			continue
		}
		if c != nil && e.Connection == nil {
			e.Connection = (*Client)(c).detachedSnapshot()
		}
		w.add(e)
	}
}

func (ev *events) Connected(c *session.Conn) {
	ev.emit(Event{Kind: Connected, Account: c.Account().Name()}, c)
}

func (ev *events) AuthFailed(c *session.Conn, account string, reason session.Reason, text string) {
	ev.emit(Event{Kind: Refused, Account: account, Reason: CloseReason(reason), Text: text}, c)
}

func (ev *events) ConnectionCountChanged(account string) {
	ev.emit(Event{Kind: Population, Account: account}, nil)
}

// Disconnected queues its event as the connection leaves the registry, so that a receiver finds it among the closed.
// Watches are asked before that, because they may lock the registry.
func (ev *events) Disconnected(c *session.Conn) (removed func()) {
	e := Event{Kind: Disconnected, Account: c.Account().Name()}
	var watches []*Watch
	for _, w := range ev.currentWatches() {
		if w.wants(e.Kind, e.Account) {
			watches = append(watches, w)
		}
	}
	if len(watches) > 0 {
		e.Connection = (*Client)(c).detachedSnapshot()
	}
	last := (*Client)(c).detachedSnapshot()
	return func() {
		ev.closed.add(last)
		for _, w := range watches {
			w.add(e)
		}
	}
}
