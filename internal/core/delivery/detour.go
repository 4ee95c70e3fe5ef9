package delivery

import (
	"cmp"
	"slices"

	"github.com/trellismq/trellis/internal/core/backlog"
	"github.com/trellismq/trellis/internal/core/leafshare"
	"github.com/trellismq/trellis/internal/core/origin"
	"github.com/trellismq/trellis/internal/core/peerproto"
	"github.com/trellismq/trellis/internal/core/replypath"
	"github.com/trellismq/trellis/internal/core/verdict"
)

// A route, a gateway and a service send for many clients, so they must not wait long for a slow egress hook. Such a
// source delivers the message in two legs. The prompt leg serves, at once, the receivers that need no hook. The late
// leg serves the others from the source's detour. Later messages for those receivers follow it there, so that they
// keep their order.
//
// This file divides the receivers between the legs.

// leg is one of the two deliveries of a message.
type leg struct {
	late lateReceivers
	// These are zero for a prompt leg.
	detour *detour
	index  int // in the detour's batch
}

// lateReceivers are the receivers of a late leg. Whoever subscribes afterwards is not among them, because a later
// message may have reached that subscription already. The members of a group are chosen when the leg is delivered.
type lateReceivers struct {
	targets []*Target // sorted
	groups  []string
}

func compareTargets(a, b *Target) int { return cmp.Compare(a.id, b.id) }

func (r *lateReceivers) has(t *Target) bool {
	_, found := slices.BinarySearchFunc(r.targets, t, compareTargets)
	return found
}

func (r *lateReceivers) equal(other *lateReceivers) bool {
	return slices.Equal(r.targets, other.targets) && slices.Equal(r.groups, other.groups)
}

// serves reports whether a plain destination belongs to the leg. l is nil for a message that has no legs.
func (l *leg) serves(d *destination) bool {
	return l == nil || l.isLateLeg() == (d.canBeLate() && l.late.has(d.sub.target))
}

// servesGroup is serves for a queue group.
func (l *leg) servesGroup(name string) bool {
	return l == nil || l.isLateLeg() == slices.Contains(l.late.groups, name)
}

func (l *leg) isPromptLeg() bool { return l != nil && l.detour == nil }

func (l *leg) isLateLeg() bool { return l != nil && l.detour != nil }

// noteDelivered says that a late leg, and all before it, have been written. l may be nil.
func (l *leg) noteDelivered() {
	if l.isLateLeg() {
		l.detour.finish(l.index + 1)
	}
}

// canBeLate reports false for a service of the message's own account. No hook runs before it, and a stream that is
// handed over relies on having all that the routes have brought.
func (d *destination) canBeLate() bool { return d.sub.target.service == nil || d.shadow != nil }

// detourRoute is the [backlog.Route] of a late leg. It has all that the content of an entry lacks of a [Message].
type detourRoute struct {
	late lateReceivers
	detouredState
}

type detouredState struct {
	// generation is that in which a service's message has passed its earlier hooks. A routed message has passed none
	// here, and takes the current one, so that removing a slow transform drains the detour.
	generation *Generation

	queues      string
	trail       string
	cluster     string // see Source.cluster
	replyPrefix [replypath.PrefixLen]byte
	share       leafshare.Share
	audience    peerproto.Audience
	kind        verdict.Kind
	delegated   bool
	returned    bool // see matchEntry.returned
}

func (r *detourRoute) Receivers() int { return len(r.late.targets) }

func (r *detourRoute) Equal(route backlog.Route) bool { return r == route }

// mayDetour reports whether a message with the entry e could have a late leg. Every routed message asks.
func (s *Source) mayDetour(e *matchEntry) bool {
	return s.shared != nil && (e.mayJoinBatch() || s.shared.detour != nil) && !s.shared.waitsItself
}

// deliverInLegs is deliverStored for a message that may have a late leg. For that, the result is a forecast.
func (s *Source) deliverInLegs(e *matchEntry, m *Message) offerResult {
	if !s.mayDetour(e) {
		return s.deliverStored(e, m)
	}
	e = e.forShare(s, m)
	late, isSlow := s.lateReceiversOf(e, m)
	if late == nil {
		return s.deliverStored(e, m)
	}
	if !s.canSendInLegs(e, late) {
		s.awaitDetour(e)
		return s.deliverStored(e, m)
	}
	s.output.endRun()
	e.eachDestination(func(d *destination) {
		if late.has(d.sub.target) { // its earlier messages come first
			s.output.write(d.staged)
		}
	})
	expected := s.egress.forecast(e, m)
	m.leg = s.shared.detour.add(s, e, m, late, isSlow)
	prompt := s.deliverStored(e, m)
	m.leg = nil
	return expected.merge(prompt)
}

// lateReceiversOf returns the receivers that cannot get m now, or nil. They are valid until the next call. isSlow is
// false if m only has to follow earlier messages.
func (s *Source) lateReceiversOf(e *matchEntry, m *Message) (late *lateReceivers, isSlow bool) {
	if m.audience == peerproto.StreamOnly || e.takesReplyPath(s, m) { // no hook applies
		return nil, false
	}
	isSlow = e.isSlowFor(s, m)
	follows := s.shared.detour.leadsToAny(e)
	if !follows && !isSlow {
		return nil, false
	}
	if !follows && s.mayOvertake() {
		s.shared.overtakers++
		return nil, false
	}
	if s.shared.detour == nil {
		s.shared.detour = newDetour(s)
	}
	late = s.shared.detour.findLate(s, e, m)
	if len(late.targets) == 0 {
		return nil, false
	}
	return late, isSlow
}

// canSendInLegs reports whether two deliveries of a message have the same effect as one.
func (s *Source) canSendInLegs(e *matchEntry, late *lateReceivers) bool {
	isNoClient := func(t *Target) bool { return t.subscriber == nil }
	switch {
	case e.response || len(e.services) > 0: // it goes on into other accounts
		return false
	case s.split != nil || e.needsAdmission(): // only the prompt leg knows what streams may get
		return !slices.ContainsFunc(late.targets, isNoClient)
	}
	return true
}

// isSlowFor reports whether a hook of the entry has a slow stage that selects m.
func (e *matchEntry) isSlowFor(s *Source, m *Message) bool {
	if !e.mayJoinBatch() || !s.pipeline.EgressMayWait() {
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

// leadsToAny reports whether the detour has messages for a receiver of e. t may be nil.
func (t *detour) leadsToAny(e *matchEntry) bool {
	if t == nil || t.delivered.Load() == t.added {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return e.anyDestination(t.leadsToLocked)
}

func (t *detour) leadsToLocked(d *destination) bool {
	return d.canBeLate() && t.mu.byTarget[d.sub.target] > 0
}

// findLate returns the receivers of m that have hooks, or earlier messages in the detour.
func (t *detour) findLate(s *Source, e *matchEntry, m *Message) *lateReceivers {
	allHooksRun := m.kind == verdict.GetResponse || e.isCopy(m) ||
		m.StoredSubject != nil && e.hooksApplyToStored(s, m.StoredSubject, m.Header())
	t.mu.Lock()
	defer t.mu.Unlock()
	late := &t.scratch
	late.targets = emptied(late.targets)
	late.groups = emptied(late.groups)
	isLate := func(d *destination) bool {
		hasHook := d.hook != nil && (allHooksRun || d.hook.runsForPublished())
		// Another server gets one frame for its plain subscribers and its queue members, so they need the same leg.
		return hasHook || d.frame != nil || t.leadsToLocked(d)
	}
	for i := range e.plain {
		if d := &e.plain[i]; isLate(d) {
			late.targets = append(late.targets, d.sub.target)
		}
	}
	for i := range e.queues {
		g := &e.queues[i]
		if e.routed(s) && !g.namedIn(m) || !g.anyMember(isLate) {
			continue
		}
		late.groups = append(late.groups, g.name())
		for j := range g.members {
			late.targets = append(late.targets, g.members[j].sub.target)
		}
	}
	slices.SortFunc(late.targets, compareTargets)
	late.targets = slices.Compact(late.targets)
	return late
}

// routeOf returns the route for the late leg of m. Consecutive messages share an equal one, so that they are packed.
func (t *detour) routeOf(s *Source, e *matchEntry, m *Message, late *lateReceivers) *detourRoute {
	state := detouredState{
		queues: string(m.queues), cluster: string(s.cluster), share: m.share, audience: m.audience, kind: m.kind,
		trail: string(m.trail), delegated: m.delegated, returned: e.returned,
	}
	if s.peer == nil {
		state.generation = s.generation
	}
	if m.replyPrefix != nil {
		state.replyPrefix = *m.replyPrefix
	}
	if r := t.lastRoute; r != nil && r.detouredState == state && r.late.equal(late) {
		return r
	}
	own := lateReceivers{targets: slices.Clone(late.targets), groups: slices.Clone(late.groups)}
	t.lastRoute = &detourRoute{own, state}
	return t.lastRoute
}

// messageOf returns the late leg that an entry holds.
func (r *detourRoute) messageOf(account string, content backlog.Message, l *leg) *Message {
	m := &Message{
		Account: account, Subject: content.Subject, Reply: content.Reply, HeaderSize: content.HeaderSize,
		Payload: content.Payload, StoredSubject: content.Stored, Connection: content.Connection,
		queues: []byte(r.queues), share: r.share, audience: r.audience, kind: r.kind, delegated: r.delegated,
		trail: peerproto.Trail(r.trail), leg: l,
	}
	if r.replyPrefix != [replypath.PrefixLen]byte{} {
		m.replyPrefix = &r.replyPrefix
	}
	return m
}
