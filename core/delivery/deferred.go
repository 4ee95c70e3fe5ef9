package delivery

import (
	"cmp"
	"slices"

	"github.com/trellismq/trellis/core/delivery/internal/backlog"
	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// A route, a gateway and a service send for many clients, so they must not wait long for a slow egress hook. Such a
// source delivers the message in two phases. The immediate phase serves, at once, the receivers that need no hook. The
// deferred phase serves the others from the source's deferred queue. Later messages for those receivers follow it
// there, so that they keep their order.
//
// This file divides the receivers between the phases.

// deferrer delivers the messages of a shared source in phases, and slows the source down if they pile up.
type deferrer struct {
	from      *profile
	batch     *sourceBatch
	matcher   *matcher
	deliverer *deliverer
	output    *output
	egress    *egress
	splitter  *splitter

	queue *deferredQueue // nil until needed

	// These are for the current batch.
	waitsItself bool // it defers nothing
	overtakers  int  // see mayOvertake
}

func (df *deferrer) endBatch() {
	df.waitsItself = false
	df.overtakers = 0
}

// phase is one of the two deliveries of a message.
type phase struct {
	receivers deferredReceivers
	// These are zero for an immediate phase.
	queue *deferredQueue
	index int // in the deferred queue's batch
}

// deferredReceivers are the receivers of a deferred phase. A later subscription is not among them, because a later
// message may have reached it already. The members of a group are chosen when the phase is delivered.
type deferredReceivers struct {
	targets []*Target // sorted
	groups  []string
}

func compareTargets(a, b *Target) int { return cmp.Compare(a.id, b.id) }

func (r *deferredReceivers) has(t *Target) bool {
	_, found := slices.BinarySearchFunc(r.targets, t, compareTargets)
	return found
}

func (r *deferredReceivers) equal(other *deferredReceivers) bool {
	return slices.Equal(r.targets, other.targets) && slices.Equal(r.groups, other.groups)
}

// serves reports whether a plain destination belongs to the phase. l is nil for a message that has no phases.
func (l *phase) serves(d *destination) bool {
	return l == nil || l.isDeferred() == (d.canBeDeferred() && l.receivers.has(d.sub.target))
}

// servesGroup is serves for a queue group.
func (l *phase) servesGroup(name string) bool {
	return l == nil || l.isDeferred() == slices.Contains(l.receivers.groups, name)
}

func (l *phase) isImmediate() bool { return l != nil && l.queue == nil }

func (l *phase) isDeferred() bool { return l != nil && l.queue != nil }

// noteDelivered says that a deferred phase, and all before it, have been written. l may be nil.
func (l *phase) noteDelivered() {
	if l.isDeferred() {
		l.queue.finish(l.index + 1)
	}
}

// canBeDeferred reports false for a service of the message's own account. No hook runs before it, and a stream that is
// handed over relies on having all that the routes have brought.
func (d *destination) canBeDeferred() bool { return d.sub.target.service == nil || d.shadow != nil }

// deferredRoute is the [backlog.Route] of a deferred phase. It has all that the content of an entry lacks of a
// [Message].
type deferredRoute struct {
	receivers deferredReceivers
	deferredState
}

type deferredState struct {
	// generation is that in which a service's message has passed its earlier hooks. A routed message has passed none
	// here, and takes the current one, so that removing a slow transform drains the deferred queue.
	generation *Generation

	queues      string
	trail       string
	cluster     string // see profile.cluster
	replyPrefix [replypath.PrefixLen]byte
	share       leafshare.Share
	audience    peerproto.Audience
	kind        verdict.Kind
	delegated   bool
	returned    bool // see matchEntry.returned
}

func (r *deferredRoute) Receivers() int { return len(r.receivers.targets) }

func (r *deferredRoute) Equal(route backlog.Route) bool { return r == route }

// mayDefer reports whether a message with the entry e could have a deferred phase. Every routed message asks.
func (df *deferrer) mayDefer(e *matchEntry) bool {
	return (e.mayJoinBatch() || df.queue != nil) && df.from.shared && !df.waitsItself
}

// deliverInPhases is deliverStored for a message that may have a deferred phase. For that, the result is a forecast.
func (df *deferrer) deliverInPhases(e *matchEntry, m *Message) offerResult {
	if !df.mayDefer(e) {
		return df.deliverer.deliverStored(e, m)
	}
	e = df.matcher.forShare(e, m)
	receivers, isSlow := df.deferredReceiversOf(e, m)
	if receivers == nil {
		return df.deliverer.deliverStored(e, m)
	}
	if !df.canSendInPhases(e, receivers) {
		df.awaitDeferred(e)
		return df.deliverer.deliverStored(e, m)
	}
	df.output.endRun()
	e.eachDestination(func(d *destination) {
		if receivers.has(d.sub.target) { // its earlier messages come first
			df.output.write(d.staged)
		}
	})
	expected := df.egress.forecast(e, m)
	m.phase = df.enqueue(e, m, receivers, isSlow)
	immediate := df.deliverer.deliverStored(e, m)
	m.phase = nil
	return expected.merge(immediate)
}

// deferredReceiversOf returns the receivers that cannot get m now, or nil. They are valid until the next call. isSlow
// is false if m only has to follow earlier messages.
func (df *deferrer) deferredReceiversOf(e *matchEntry, m *Message) (receivers *deferredReceivers, isSlow bool) {
	if m.audience == peerproto.StreamOnly || e.takesReplyPath(df.from, m) { // no hook applies
		return nil, false
	}
	isSlow = e.isSlowFor(df.batch, m)
	follows := df.queue.leadsToAny(e)
	if !follows && !isSlow {
		return nil, false
	}
	if !follows && df.mayOvertake() {
		df.overtakers++
		return nil, false
	}
	if df.queue == nil {
		df.queue = newDeferredQueue(df.from)
	}
	receivers = df.findDeferred(e, m)
	if len(receivers.targets) == 0 {
		return nil, false
	}
	return receivers, isSlow
}

// canSendInPhases reports whether two deliveries of a message have the same effect as one.
func (df *deferrer) canSendInPhases(e *matchEntry, receivers *deferredReceivers) bool {
	isNoClient := func(t *Target) bool { return t.subscriber == nil }
	switch {
	case e.response || len(e.services) > 0: // it goes on into other accounts
		return false
	case df.splitter.current != nil || e.needsAdmission(): // only the immediate phase knows what streams may get
		return !slices.ContainsFunc(receivers.targets, isNoClient)
	}
	return true
}

// isSlowFor reports whether a hook of the entry has a slow stage that selects m.
func (e *matchEntry) isSlowFor(batch *sourceBatch, m *Message) bool {
	if !e.mayJoinBatch() || !batch.pipeline.EgressMayWait() {
		return false
	}
	stored, block := m.StoredSubject, m.Header()
	if m.kind == verdict.GetResponse {
		if get := m.parseGet(); get != nil {
			stored = get.Stored.Subject
			block = get.Stored.Header
		}
	}
	for _, h := range e.hooks {
		name := stored
		if name == nil {
			name = h.name
		}
		if h.chain.IsSlowFor(name, h.exported) || h.chain.IsSlowFor(origin.Of(name, block)...) {
			return true
		}
	}
	return false
}

// anyDestination reports whether test holds for a plain destination or a queue member.
func (e *matchEntry) anyDestination(test func(*destination) bool) bool {
	for i := range e.plain {
		if test(&e.plain[i]) {
			return true
		}
	}
	return slices.ContainsFunc(e.queues, func(g queueGroup) bool { return g.anyMember(test) })
}

func (e *matchEntry) eachDestination(do func(*destination)) {
	e.anyDestination(func(d *destination) bool {
		do(d)
		return false
	})
}

func (g *queueGroup) anyMember(test func(*destination) bool) bool {
	for i := range g.members {
		if test(&g.members[i]) {
			return true
		}
	}
	return false
}

// leadsToAny reports whether the deferred queue has messages for a receiver of e. t may be nil.
func (t *deferredQueue) leadsToAny(e *matchEntry) bool {
	if t.isDrained() {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return e.anyDestination(t.leadsToLocked)
}

// isDrained reports whether all messages of the deferred queue are delivered. t may be nil.
func (t *deferredQueue) isDrained() bool { return t == nil || t.delivered.Load() == t.added }

func (t *deferredQueue) leadsToLocked(d *destination) bool {
	return d.canBeDeferred() && t.mu.byTarget[d.sub.target] > 0
}

// findDeferred returns the receivers of m that have hooks, or earlier messages in the deferred queue.
func (df *deferrer) findDeferred(e *matchEntry, m *Message) *deferredReceivers {
	t := df.queue
	allHooksRun := m.kind == verdict.GetResponse || e.isCopy(m) ||
		m.StoredSubject != nil && e.hooksApplyToStored(df.from, m.StoredSubject, m.Header())
	t.mu.Lock()
	defer t.mu.Unlock()
	receivers := &t.scratch
	receivers.targets = emptied(receivers.targets)
	receivers.groups = emptied(receivers.groups)
	isDeferred := func(d *destination) bool {
		hasHook := d.hook != nil && (allHooksRun || d.hook.runsForPublished())
		// Another server gets one frame for its plain subscribers and its queue members, so they need the same phase.
		return hasHook || d.frame != nil || t.leadsToLocked(d)
	}
	for i := range e.plain {
		if d := &e.plain[i]; isDeferred(d) {
			receivers.targets = append(receivers.targets, d.sub.target)
		}
	}
	for i := range e.queues {
		g := &e.queues[i]
		if e.routed(df.from) && !g.namedIn(m) || !g.anyMember(isDeferred) {
			continue
		}
		receivers.groups = append(receivers.groups, g.name())
		for j := range g.members {
			receivers.targets = append(receivers.targets, g.members[j].sub.target)
		}
	}
	slices.SortFunc(receivers.targets, compareTargets)
	receivers.targets = slices.Compact(receivers.targets)
	return receivers
}

// routeOf returns the route for the deferred phase of m. Consecutive messages share an equal one, so that they are
// packed.
func (df *deferrer) routeOf(e *matchEntry, m *Message, receivers *deferredReceivers) *deferredRoute {
	t := df.queue
	state := deferredState{
		queues: string(m.queues), cluster: string(df.from.cluster), share: m.share, audience: m.audience, kind: m.kind,
		trail: string(m.trail), delegated: m.delegated, returned: e.returned,
	}
	if !df.from.isPeer() {
		state.generation = df.batch.generation
	}
	if m.replyPrefix != nil {
		state.replyPrefix = *m.replyPrefix
	}
	if r := t.lastRoute; r != nil && r.deferredState == state && r.receivers.equal(receivers) {
		return r
	}
	own := deferredReceivers{targets: slices.Clone(receivers.targets), groups: slices.Clone(receivers.groups)}
	t.lastRoute = &deferredRoute{own, state}
	return t.lastRoute
}

// messageOf returns the deferred phase that an entry holds.
func (r *deferredRoute) messageOf(account string, content backlog.Message, l *phase) *Message {
	m := &Message{
		Account: account, Subject: content.Subject, Reply: content.Reply, HeaderSize: content.HeaderSize,
		Payload: content.Payload, StoredSubject: content.Stored, Connection: content.Connection,
		queues: []byte(r.queues), share: r.share, audience: r.audience, kind: r.kind, delegated: r.delegated,
		trail: peerproto.Trail(r.trail), phase: l,
	}
	if r.replyPrefix != [replypath.PrefixLen]byte{} {
		m.replyPrefix = &r.replyPrefix
	}
	return m
}
