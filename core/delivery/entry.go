package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/sublist"
	"github.com/trellismq/trellis/internal/base/fastpath"
)

// shape selects the delivery code for a match entry.
type shape uint8

const (
	shapeNone    shape = iota
	shapeSingle        // one plain destination
	shapeQueue         // one queue group
	shapeFanout        // several plain destinations
	shapeGeneral       // any other mix, or destinations that need a check per message
	shapeHooked        // egress hooks must run first
)

var (
	directDelivery = fastpath.Enabled("direct-delivery")
	fanoutRuns     = fastpath.Enabled("fanout-runs")
)

// noPolicy is a policy generation that no source has, so an entry that carries it is stale.
const noPolicy = 0

// Approximate sizes in bytes, for the cache budget.
const (
	entrySize       = 320
	destinationSize = 128
	egressHookSize  = 160
)

// matchEntry is everything that one source knows about one subject. It is valid while the interest and the source's
// policy are unchanged. It holds nothing that depends on the single message or on counts.
type matchEntry struct {
	stamp    sublist.Stamp
	policy   uint64
	shape    shape
	share    leafshare.Share // of the messages that the entry is for
	denied   bool            // the source may publish here only as a response
	reserved bool            // the source may never publish here
	gated    bool            // the source is another server that may not send this subject
	checked  bool            // a destination needs a check per message
	response bool            // the subject is the reply subject of an imported service
	hooked   bool            // an egress hook must run per message
	returned bool            // for a response that came with a reply prefix, and counts as published here
	hasPeers bool            // a destination is another server

	rewritesHeaders bool // a destination is a server of 0.11, which gets another header for a retained message

	closed         bool // only servers publish here, so the entry has no receivers; see closed.go
	command        bool // the subject is that of a command
	reachesCommand bool // a destination gets the messages as commands
	storesImported bool // a destination behind a stream import may store them
	hasOwnMember   bool // the source is a queue member that has turned echo off, and peers are among the destinations
	decidable      bool // it is denied unless an authorizer says yes

	subject []byte
	scope   *importScope // nil in the source's own account

	mapping *cachedRewrite // the account's subject mapping, or nil

	stage      *pipeline.Stage // the next publish transform, or nil
	rewrite    *cachedRewrite  // the result of stage, if that depends only on the subject
	rewritten  *matchEntry     // of the one subject that rewrite always yields, or nil
	firstStage int             // index of the first publish transform that may still apply
	nextStage  int             // index of the one after stage

	safeSize int // bytes of payload and reply that need no check against the limits of peers

	replyPath *destination         // of responses to a requester in another cluster, or nil
	stream    *leaderqueue.Subject // of the stream in a cluster that captures the subject, or nil; see findStream
	hold      *activeHold          // that covers the subject, or nil

	plain    []destination
	frames   []frameGroup // plain, grouped by encoding
	queues   []queueGroup
	peers    []*peerFrame
	services []serviceRoute
	hooks    []*egressHook
	hookIDs  map[egressHookID]*egressHook // only while the entry is built

	names []byte // backs the names and prefixes of destinations
	size  int    // approximate bytes of memory

	leaderless bool // stream is not subscribed to the subject
	stopped    bool // stream is subscribed, but its store has failed
	separable  bool // stream can get a message later than the other receivers, and none of them twice

	transformsOriginal bool // stage is that of the subject which this one is an MQTT copy of
	watchesCopies      bool // egress transforms may select a message by its origins

	hasEntryServer bool             // the hub chooses one server of this leaf cluster for each message
	entryDenied    bool             // the hub's permissions keep it from choosing one
	randomRename   leafshare.Random // how stage draws the subjects of a leaf node connection's messages

	delegation delegation // the subjects in such a request need authorization
}

// destination is a subscription as one source sees it.
type destination struct {
	sub    *Subscription // never a shadow
	shadow *Subscription // through which the messages come, or nil
	hook   *egressHook   // the last before the subscriber, or nil
	staged *staged
	frame  *peerFrame // shared with other destinations on the same server, or nil
	name   []byte     // the subject that the receiver sees; nil if unchanged
	prefix []byte     // of MSG lines; see protocol.AppendPrefix
	count  int64      // messages not yet added to sub.delivered

	command       bool // the subject is that of a command, before or after a stream import
	deferred      bool // its deliver hook is left to the backlog of its account
	marksCopies   bool // it is a stream that stores the messages under the subject of an import
	leadsToStream bool // it is the stream that captures the subject, or a server on the way there
	hasPlain      bool // its peer has plain subscribers too; set only for rerouting
	otherCluster  bool // it is a gateway that does not lead to that stream, so any stream there is a subscriber
}

// frameGroup is destinations that receive identical bytes.
type frameGroup []*destination

// queueGroup is the members of a queue group, ordered by rank. A broker.Remote of weight w appears w times.
type queueGroup struct {
	members   []destination
	preferred int         // number of members with the lowest rank
	weights   []uint64    // cumulative, of the preferred members; empty unless a peer is among them
	takesAll  func() bool // of the first member, or nil
	announced bool        // this server announces a member; set only for rerouting
	served    bool        // scratch: the current message needs no rerouting for the group
}

// build computes the entry for a subject in the source's own account. It reuses the entry's memory.
func (e *matchEntry) build(s *Source, name []byte) {
	e.reset(s, s.account, name)
	e.closed = e.isClosed(s, s.account)
	e.reserved = e.closed || !s.role().MayPublish(name)
	e.denied = e.reserved || s.permissions != nil && !CanPublish(s.permissions, name)
	e.decidable = false
	if e.denied {
		e.applyPermit(s)
	}
	e.delegation = s.delegationOn(name)
	e.gated = s.isPeer() && !s.peer.peer.mayReceive(name)
	e.findDestinations(s, s.account)
	e.findStage(s)
}

// buildInScope computes the entry for a subject in the account of e.scope.
func (e *matchEntry) buildInScope(s *Source, name []byte) {
	e.reset(s, e.scope.account, name)
	e.closed = e.isClosed(s, e.scope.account)
	e.findDestinations(s, e.scope.account)
	isRequest := rights.IsConsumerRequest(e.subject)
	leadsToRequest := func(r serviceRoute) bool { return r.entry.delegation == createsConsumer }
	e.delegation = noDelegation
	if isRequest || slices.ContainsFunc(e.services, leadsToRequest) {
		e.delegation = createsConsumer
	}
}

// reset takes the stamp, which must precede the match that it covers.
func (e *matchEntry) reset(s *Source, a *Account, name []byte) {
	e.flushCounts()
	e.policy, e.stamp = s.policy, listOf(a.interest).Stamp(name)
	e.subject = append(e.subject[:0], name...)
}

// rebuild computes the entry again for its subject.
func (e *matchEntry) rebuild(s *Source) {
	s.output.endRun()
	if e.scope == nil {
		e.build(s, e.subject)
	} else {
		e.buildInScope(s, e.subject)
	}
}

func (e *matchEntry) fresh(s *Source) bool { return e.policy == s.policy && e.stamp.Fresh() }

// refreshed rebuilds e if it is stale, and returns it.
func (e *matchEntry) refreshed(s *Source) *matchEntry {
	if !e.fresh(s) {
		e.rebuild(s)
	}
	return e
}

// final returns the entry that delivers every message on the subject, or nil if that takes a call of a transform.
func (e *matchEntry) final(s *Source) *matchEntry {
	if e.stage == nil {
		return e
	}
	if next := e.rewritten; next != nil && next.stage == nil && next.fresh(s) && !next.closed {
		return next
	}
	return nil
}

// mayJoinBatch reports whether an egress batch may refer to the entry. Even if it is not hooked, that happens for
// stored messages and copies.
func (e *matchEntry) mayJoinBatch() bool { return len(e.hooks) > 0 }

// detached moves a scratch entry to its own memory, so that an egress batch can keep referring to it.
func (e *matchEntry) detached() *matchEntry {
	moved := *e
	*e = matchEntry{}
	return &moved
}

// account returns the account in which the entry delivers.
func (e *matchEntry) account(s *Source) *Account {
	if e.scope != nil {
		return e.scope.account
	}
	return s.account
}

func (e *matchEntry) findDestinations(s *Source, a *Account) {
	e.checked, e.hooked, e.hooks, e.hookIDs = false, false, nil, nil
	e.rewritesHeaders = false
	e.watchesCopies = s.egress.active()
	e.command = isCommand(e.subject)
	e.reachesCommand = e.command
	e.plain, e.frames, e.queues, e.names = e.plain[:0], e.frames[:0], e.queues[:0], e.names[:0]
	e.hasPeers, e.peers, s.matcher.plainPeers = false, nil, s.matcher.plainPeers[:0]
	found := &s.matcher.result
	e.replyPath = e.findReplyPath(s, a)
	if !e.closed && (e.replyPath == nil || e.routed(s)) {
		a.interest.Match(subject.View(e.subject), found)
	} else {
		found.Reset()
	}
	e.hold = nil
	e.hasOwnMember = false
	for _, sub := range found.Plain {
		if sub.target.hold != nil {
			e.addHold(s, sub)
		} else if s.isShadowOfOtherGeneration(sub) {
			e.addImportsOfGeneration(s, sub, found.Plain)
		} else if e.reaches(s, sub) {
			e.plain = append(e.plain, e.newDestination(s, sub))
		}
	}
	for i := range found.Queues {
		e.addQueueGroup(s, found.Queues[i].Members)
	}
	e.hasOwnMember = e.hasOwnMember && e.hasPeers
	if e.hasPeers {
		e.mergePeers()
	}
	e.storesImported = false
	for i := range e.plain {
		e.storesImported = e.storesImported || e.plain[i].mayStoreImported()
	}
	e.findSafeSize()
	e.findStream(s, a, found.Plain)
	a.fanout.add(len(e.plain) + len(e.queues))
	if len(e.plain) > 1 {
		e.groupFrames()
	}
	e.size = entrySize + len(e.subject) + cap(e.names) + len(e.plain)*destinationSize + len(e.hooks)*egressHookSize
	for i := range e.queues {
		e.size += len(e.queues[i].members) * destinationSize
	}
	e.findServices(s, a)
	e.hookIDs = nil
	e.checked = e.checked || (s.isLeaf() || e.share != 0) && len(e.queues) > 0 // only the named groups get a message
	e.shape = e.chooseShape()
}

// reaches reports whether the source may send to sub. A request that entered through a service import does not leave
// through a stream export.
func (e *matchEntry) reaches(s *Source, sub *Subscription) bool {
	if e.share != 0 && !inShare(e.share, s, sub) {
		return false
	}
	if IsReaderSubject(e.subject) && !s.carriesReaderTraffic(sub) {
		return false
	}
	if e.importsToClosed(s, sub) {
		return false
	}
	if sub.target.peer != nil {
		return e.reachesPeer(s, sub)
	}
	if sub.target.kind == KindService && s.reachesServices != nil && !s.reachesServices(e.subject) {
		return false
	}
	return reaches[s.kind][sub.target.kind] && (sub.origin == 0 || sub.origin != s.origin) &&
		(e.scope == nil || sub.shadowOf == nil) && !sub.skips(e.subject) && !e.hidesInternal(s, sub)
}

func (e *matchEntry) newDestination(s *Source, sub *Subscription) destination {
	d := destination{sub: sub, staged: s.output.stagedFor(s.targetFor(sub))}
	name := e.subject
	if link := sub.shadowOf; link != nil {
		name = e.keepName(link.stream.AppendLocal(e.names, e.subject))
		d.name, d.sub, d.shadow = name, link.parent, sub
		s.output.crossAccount = true
	}
	d.command = e.command || isCommand(d.name)
	d.deferred = s.defersTo(d.sub)
	if s.egress.active() {
		e.addSubscriberHooks(s, &d, name)
		if d.name != nil {
			name = d.name
			d.command = d.command || isCommand(name)
		}
	}
	e.reachesCommand = e.reachesCommand || d.command
	if sub.target.peer != nil {
		d.prefix, e.hasPeers = e.keepName(e.appendPeerPrefix(e.names, s, &d, name)), true
		e.rewritesHeaders = e.rewritesHeaders || sub.target.peer.RetainDigit
	} else if sub.target.framer == nil {
		d.prefix = e.keepName(protocol.AppendPrefix(e.names, name, sub.key))
	}
	perMessage := d.deferred || d.marksCopies || d.sub.needsChecks()
	if perMessage || sub.target == s.own && !s.echo || s.dispatcher.limits.Load().NoStall {
		e.checked = true
	}
	return d
}

// keepName takes the result of appending to e.names, and returns the appended bytes.
func (e *matchEntry) keepName(extended []byte) []byte {
	start := len(e.names)
	e.names = extended
	return extended[start:len(extended):len(extended)]
}

func (e *matchEntry) addQueueGroup(s *Source, subs []*Subscription) {
	subs = withoutHidden(subs)
	var g queueGroup
	if n := len(e.queues); n < cap(e.queues) {
		old := &e.queues[:n+1][n]
		g.members, g.weights = old.members[:0], old.weights[:0]
	}
	for rank := range maxQueueRank + 1 {
		for _, sub := range subs {
			if e.rank(s, sub) == rank && e.reaches(s, sub) {
				g.members = append(g.members, e.newDestination(s, sub))
			}
		}
		if g.preferred == 0 {
			g.preferred = len(g.members)
		}
	}
	g.pinEntryGroup(s)
	if s.dispatcher.gateways.Load() != nil {
		e.addGatewayMembers(s, &g, subs)
	}
	if len(g.members) > 0 {
		g.promoteTaker()
		if e.share&leafshare.Rerouting != 0 {
			g.prepareRerouting(s, subs)
		}
		if !s.echo && slices.ContainsFunc(g.members, func(d destination) bool { return d.sub.target == s.own }) {
			e.hasOwnMember = true
		}
		if e.hasPeers {
			g.weigh()
		}
		e.queues = append(e.queues, g)
	}
}

// promoteTaker moves a preferred member with [Target.TakeAllWhile] to the front.
func (g *queueGroup) promoteTaker() {
	i := slices.IndexFunc(g.members[:g.preferred], func(d destination) bool { return d.sub.target.takesAll != nil })
	if i >= 0 {
		g.members[0], g.members[i] = g.members[i], g.members[0]
		g.takesAll = g.members[0].sub.target.takesAll
	}
}

func (e *matchEntry) rank(s *Source, sub *Subscription) int {
	if sub.target.peer != nil {
		return e.peerRank(s, sub)
	}
	return queueRank(s.kind, sub.target.kind)
}

func (e *matchEntry) groupFrames() {
	type encoding struct {
		key, name string
		headers   bool
		framer    Framer
		dialect   peerproto.Dialect
	}
	groups := make(map[encoding]int, len(e.plain))
	for i := range e.plain {
		d := &e.plain[i]
		t := d.sub.target
		enc := encoding{key: string(d.sub.key), name: string(d.name), headers: t.headers.Load(), framer: t.framer}
		if t.peer != nil {
			enc.key, enc.dialect = string(d.prefix), t.peer.Dialect
		}
		j, ok := groups[enc]
		if !ok {
			j = len(e.frames)
			groups[enc] = j
			e.frames = append(e.frames, nil)
		}
		e.frames[j] = append(e.frames[j], d)
	}
}

func (e *matchEntry) chooseShape() shape {
	switch plain, queues := len(e.plain), len(e.queues); {
	case e.hooked:
		return shapeHooked
	case e.checked, len(e.services) > 0, e.response, e.closed:
		return shapeGeneral
	case plain == 0 && queues == 0:
		return shapeNone
	case plain == 1 && queues == 0 && directDelivery:
		return shapeSingle
	case plain == 0 && queues == 1 && directDelivery:
		return shapeQueue
	case plain > 1 && queues == 0 && fanoutRuns:
		return shapeFanout
	default:
		return shapeGeneral
	}
}

// flushCounts adds the pending counts of all destinations to their subscriptions.
func (e *matchEntry) flushCounts() {
	e.mapping.flushCounts()
	e.rewrite.flushCounts()
	for i := range e.services {
		e.services[i].entry.flushCounts()
	}
	for i := range e.plain {
		e.plain[i].flushCount()
	}
	for i := range e.queues {
		for j := range e.queues[i].members {
			e.queues[i].members[j].flushCount()
		}
	}
}

func (d *destination) flushCount() {
	if d.count > 0 {
		d.sub.delivered.Add(d.count)
		d.count = 0
	}
}

// localSubject returns the subject by which the receiver's permissions judge m.
func (d *destination) localSubject(m *Message) []byte {
	switch {
	case d.hook != nil:
		return d.hook.local
	case d.name != nil:
		return d.name
	}
	return m.Subject
}

// view returns m with the receiver's subject and account. It uses scratch if they differ from those of m.
func (d *destination) view(m, scratch *Message) *Message {
	if d.name == nil {
		return m
	}
	*scratch = *m
	scratch.Subject, scratch.Account = d.name, d.sub.account.name
	return scratch
}
