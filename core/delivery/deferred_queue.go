package delivery

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/internal/backlog"
	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/pause"
	"github.com/trellismq/trellis/core/delivery/pipeline"
)

// deferredQueue holds the deferred phases of one source's messages, and is the [backlog.Worker] that delivers them. It
// matches each message again, as if that had arrived later.
type deferredQueue struct {
	queue      *backlog.Queue
	delivered  atomic.Int64  // messages in all; changed under mu
	isAwaited  atomic.Bool   // the owner waits for room
	progressed chan struct{} // is signalled when delivered grows

	// These belong to the worker.
	source     Source // like the deferred queue's owner, but it waits for transforms
	waitPolicy pipeline.WaitPolicy
	batch      []*backlog.Entry
	finished   int // entries of batch

	// These belong to the owner.
	added          int64 // messages in all
	isBehind       bool  // it has not been empty since a wait for it has ended in vain
	scratch        deferredReceivers
	lastRoute      *deferredRoute
	immediatePhase phase
	// slowMessages counts those of the owner's batch that slow transforms select. The other two are added and delivered
	// as they were before the first of those.
	slowMessages, addedBefore, deliveredBefore int64

	mu struct {
		sync.Mutex
		byTarget map[*Target]int // the messages that are not delivered yet, without zeros
		busy     int64           // messages whose batch has not ended
		orphaned bool            // its owner is closed
	}
}

func newDeferredQueue(owner *profile) *deferredQueue {
	t, d := new(deferredQueue), owner.dispatcher
	t.progressed = make(chan struct{}, 1)
	t.mu.byTarget = make(map[*Target]int)
	t.queue = backlog.NewBounded(owner.account.name, d.Budgets(), t)
	t.waitPolicy.HasWaiters = t.isAwaited.Load
	t.source.Init(d, SourceConfig{
		Kind: owner.kind, Own: owner.own, Origin: owner.origin, Peer: owner.peer, Type: owner.connType,
		ReachesServices: owner.reachesServices, Shared: true,
	})
	t.source.SetEcho(owner.echo)
	t.source.Bind(owner.account, nil)
	t.source.publishCheck.isScreened = true
	return t
}

// enqueue queues the deferred phase of m, and returns the immediate one. That is valid until the next call.
func (df *deferrer) enqueue(e *matchEntry, m *Message, receivers *deferredReceivers, isSlow bool) *phase {
	t := df.queue
	t.isBehind = t.isStillBehind()
	if isSlow && t.slowMessages == 0 {
		t.addedBefore = t.added
		t.deliveredBefore = t.delivered.Load()
	}
	if isSlow {
		t.slowMessages++
	}
	route := df.routeOf(e, m, receivers)
	t.begin(route)
	content := backlog.Message{
		Subject: m.Subject, Reply: m.Reply, Payload: m.Payload, HeaderSize: m.HeaderSize, Stored: m.StoredSubject,
		Connection: m.Connection,
	}
	df.addWhenRoom(backlog.NewEntry(&content, route), df.publishersTo(e))
	t.immediatePhase.receivers = route.receivers
	return &t.immediatePhase
}

// publishersTo returns the clients of the source's peer that send to the hooks of e. It is zero without a peer.
func (df *deferrer) publishersTo(e *matchEntry) (from backlog.Publishers) {
	if !df.from.isPeer() {
		return from
	}
	e.anyDestination(func(d *destination) bool {
		switch {
		case d.shadow != nil:
			from = backlog.Publishers{Server: df.from.peer.peer.ID, Subject: d.shadow.subject}
		case d.sub.target.subscriber != nil:
			from = backlog.Publishers{Server: df.from.peer.peer.ID, Subject: d.sub.subject}
		}
		return d.hook != nil
	})
	return from
}

// begin counts a new message.
func (t *deferredQueue) begin(r *deferredRoute) {
	t.added++
	if r.generation != nil {
		r.generation.Hold()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.busy++
	t.countLocked(r, 1)
}

// finish counts the entries of the batch before end as delivered.
func (t *deferredQueue) finish(end int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for ; t.finished < end; t.finished++ {
		t.countLocked(t.batch[t.finished].Route.(*deferredRoute), -1)
		t.delivered.Add(1)
	}
	select {
	case t.progressed <- struct{}{}:
	default:
	}
}

func (t *deferredQueue) countLocked(r *deferredRoute, messages int) {
	for _, target := range r.receivers.targets {
		target.deferred.Add(int32(messages))
		t.mu.byTarget[target] += messages
		if t.mu.byTarget[target] == 0 {
			delete(t.mu.byTarget, target)
		}
	}
}

// forgetReceivers drops what the owner has kept of its last message. t may be nil.
func (t *deferredQueue) forgetReceivers() {
	if t != nil {
		t.scratch = deferredReceivers{}
		t.lastRoute = nil
		t.immediatePhase = phase{}
	}
}

// orphan tells the deferred queue that its owner is closed. It still delivers its messages. t may be nil.
func (t *deferredQueue) orphan() {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.orphaned = true
	t.closeIfDoneLocked()
}

func (t *deferredQueue) closeIfDoneLocked() {
	if t.mu.orphaned && t.mu.busy == 0 {
		t.source.Close()
	}
}

func (t *deferredQueue) PauseUntil(server string, r pause.Request, room <-chan struct{}) {
	t.source.from.dispatcher.pauses.asker.PauseUntil(server, r, room)
}

func (t *deferredQueue) Deliver(batch []*backlog.Entry) {
	t.batch = batch
	t.finished = 0
	t.source.Begin()
	// At shutdown the pipeline may be gone.
	for i := 0; i < len(batch) && t.source.from.dispatcher.ctx.Err() == nil; i++ {
		t.deliver(i)
	}
	t.source.End()
	t.finish(len(batch))
	t.batch = nil
	for _, e := range batch {
		if g := e.Route.(*deferredRoute).generation; g != nil {
			g.Release()
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.busy -= int64(len(batch))
	t.closeIfDoneLocked()
}

// deliver delivers an entry of the batch.
func (t *deferredQueue) deliver(index int) {
	s, route := &t.source, t.batch[index].Route.(*deferredRoute)
	if route.generation != nil {
		s.ContinueIn(route.generation)
	}
	s.WaitWith(&t.waitPolicy)
	s.SetOrigin([]byte(route.cluster))
	deferred := &phase{receivers: route.receivers, queue: t, index: index}
	m := route.messageOf(s.from.account.name, t.batch[index].Message(), deferred)
	var e *matchEntry
	if route.returned {
		e = s.matcher.returnedEntry(m.Subject)
	} else {
		e = s.matcher.forShare(s.matcher.lookup(m.Subject), m)
	}
	t.reportMissedStreams(e, m)
	if len(route.receivers.groups) == 0 && e.isUnreached(m) {
		s.egress.returnToConsumer(m)
		return
	}
	s.deliverer.deliverStored(e, m)
}

// reportMissedStreams counts m as dropped for each stream that has left this server while m was on its way there.
func (t *deferredQueue) reportMissedStreams(e *matchEntry, m *Message) {
	for _, target := range m.phase.receivers.targets {
		isTarget := func(d *destination) bool { return d.sub.target == target }
		if !target.IsStream() || m.kind != verdict.Published || e.anyDestination(isTarget) {
			continue
		}
		t.source.from.dispatcher.drops.Report(drops.StreamClosed, 1, target.id, func() string {
			return fmt.Sprintf("a stream that imports %.256q from account %q: it has ended on this server while "+
				"the message waited for transforms", m.Subject, m.Account)
		})
	}
}

// Deferred returns the number of messages that wait in deferred queues on their way to the target.
func (t *Target) Deferred() int64 { return int64(t.deferred.Load()) }
