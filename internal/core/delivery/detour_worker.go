package delivery

import (
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/core/backlog"
	"github.com/trellismq/trellis/internal/core/pause"
	"github.com/trellismq/trellis/internal/core/pipeline"
)

// detour queues the late legs of one source's messages, and is the [backlog.Worker] that delivers them. It matches
// each message again, as if that had arrived later.
type detour struct {
	queue    *backlog.Queue
	source   Source // like the detour's owner, but it waits for transforms
	patience pipeline.Patience
	pending  atomic.Int64 // messages; changed under mu

	// These belong to the owner.
	scratch   lateReceivers
	lastRoute *detourRoute
	promptLeg leg

	mu struct {
		sync.Mutex
		byTarget map[*Target]int // the pending messages, without zeros
		orphaned bool            // its owner is closed
	}
}

func newDetour(owner *Source) *detour {
	t, d := new(detour), owner.dispatcher
	t.mu.byTarget = make(map[*Target]int)
	t.queue = backlog.NewBounded(owner.account.name, d.Budgets(), t)
	t.patience.Hurry = t.queue.IsAwaited
	t.source.Init(d, SourceConfig{
		Kind: owner.kind, Own: owner.own, Origin: owner.origin, Peer: owner.peer, Type: owner.connType,
		ReachesServices: owner.reachesServices, Shared: true,
	})
	t.source.SetEcho(owner.echo)
	t.source.Bind(owner.account, nil)
	return t
}

// add queues the late leg of m, and returns the prompt one. That is valid until the next call.
func (t *detour) add(owner *Source, e *matchEntry, m *Message, late *lateReceivers) *leg {
	route := t.routeOf(owner, e, m, late)
	t.count(route, 1)
	content := backlog.Message{
		Subject: m.Subject, Reply: m.Reply, Payload: m.Payload, HeaderSize: m.HeaderSize, Stored: m.StoredSubject,
		Connection: m.Connection,
	}
	t.queue.AddWhenRoom(backlog.NewEntry(&content, route), owner.publishersTo(e), owner.beginDetourWait)
	t.promptLeg.late = route.late
	return &t.promptLeg
}

// publishersTo returns the clients of the source's peer that send to the hooks of e. It is zero without a peer.
func (s *Source) publishersTo(e *matchEntry) (from backlog.Publishers) {
	if s.peer == nil {
		return from
	}
	e.anyDestination(func(d *destination) bool {
		switch {
		case d.shadow != nil:
			from = backlog.Publishers{Server: s.peer.peer.ID, Subject: d.shadow.subject}
		case d.sub.target.subscriber != nil:
			from = backlog.Publishers{Server: s.peer.peer.ID, Subject: d.sub.subject}
		}
		return d.hook != nil
	})
	return from
}

// count changes the number of pending messages with a route.
func (t *detour) count(r *detourRoute, messages int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending.Add(int64(messages))
	for _, target := range r.late.targets {
		target.detoured.Add(int32(messages))
		t.mu.byTarget[target] += messages
		if t.mu.byTarget[target] == 0 {
			delete(t.mu.byTarget, target)
		}
	}
	t.closeIfDoneLocked()
}

// forgetReceivers drops what the owner has kept of its last message. t may be nil.
func (t *detour) forgetReceivers() {
	if t != nil {
		t.scratch = lateReceivers{}
		t.lastRoute = nil
		t.promptLeg = leg{}
	}
}

// orphan tells the detour that its owner is closed. It still delivers its messages. t may be nil.
func (t *detour) orphan() {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.orphaned = true
	t.closeIfDoneLocked()
}

func (t *detour) closeIfDoneLocked() {
	if t.mu.orphaned && t.pending.Load() == 0 {
		t.source.Close()
	}
}

func (t *detour) PauseUntil(server string, r pause.Request, room <-chan struct{}) {
	t.source.dispatcher.pauses.PauseUntil(server, r, room)
}

func (t *detour) Deliver(batch []*backlog.Entry) {
	t.deliver(batch)
	for _, e := range batch {
		t.count(e.Route.(*detourRoute), -1)
	}
}

func (t *detour) deliver(batch []*backlog.Entry) {
	s := &t.source
	s.Begin()
	defer s.End()
	s.WaitWith(&t.patience, nil)
	for _, entry := range batch {
		if s.dispatcher.ctx.Err() != nil { // the pipeline may be gone
			return
		}
		route := entry.Route.(*detourRoute)
		m := route.messageOf(s.account.name, entry.Message())
		s.SetOrigin([]byte(route.cluster))
		if route.returned {
			s.deliverStored(s.returnedEntry(m.Subject), m)
		} else {
			s.deliverStored(s.matcher.lookup(m.Subject), m)
		}
	}
}

// Detoured returns the number of messages that wait in detours on their way to the target.
func (t *Target) Detoured() int64 { return int64(t.detoured.Load()) }
