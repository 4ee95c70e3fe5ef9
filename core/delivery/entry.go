package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/mesh/peerproto"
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

	closed         bool // only servers publish here, so the entry has no receivers; see closed.go
	command        bool // the subject is that of a command
	reachesCommand bool // a destination gets the messages as commands
	storesImported bool // a destination behind a stream import may store them
	hasOwnMember   bool // the source is a queue member that has turned echo off, and peers are among the destinations
	decidable      bool // it is denied unless an authorizer says yes
	byRight        bool // only the user's rights allow it; see stream_rights.go
	hasMark        bool // the subject has the mark of a right; see stream_rights_marks.go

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
	writesTo  streamSet            // the stream in a cluster that captures the subject, also where stream is nil

	plain    []destination
	frames   []frameGroup // plain, grouped by encoding
	queues   []queueGroup
	peers    []*peerFrame
	services []serviceRoute
	hooks    []*egressHook
	hookIDs  map[egressHookID]*egressHook // only while the entry is built

	responseHook *egressHook // the export hook for the stored messages among the responses, or nil

	// These are found together with capture.
	awaited          *leaderqueue.Subject // stream, or else a remote stream, or nil
	importingStreams []importingStream

	crowdUse crowdUse

	names []byte // backs the names and prefixes of destinations
	size  int    // approximate bytes of memory

	leaderless bool // stream is not subscribed to the subject
	stopped    bool // stream is subscribed, but its store has failed
	separable  bool // stream can get a message later than the other receivers, and none of them twice
	capture    capture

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
	crowd  *crowd     // whose members the destination stands for, or nil
	count  int64      // messages not yet added to sub.delivered

	command       bool // the subject is that of a command, before or after a stream import
	deferred      bool // its deliver hook is left to the backlog of its account
	isUnderMask   bool // a deliver transform that may remove data runs for its reader, on some subject
	passesLive    bool // it is a leaf node connection whose deliver hook runs only for stored messages
	marksCopies   bool // it is a stream that stores the messages under the subject of an import
	leadsToStream bool // it is the stream that captures the subject, or a server on the way there
	hasPlain      bool // its peer has plain subscribers too; set only for rerouting
	otherCluster  bool // it is a gateway that does not lead to that stream, so any stream there is a subscriber
}

// frameGroup is destinations that receive identical bytes.
type frameGroup []*destination

// queueGroup is the members of a queue group, ordered by rank.
type queueGroup struct {
	members   []destination
	preferred int         // number of members with the lowest rank
	weights   []uint64    // cumulative, of the preferred members; empty unless a peer or a crowd is among them
	takesAll  func() bool // of the first member, or nil
	announced bool        // this server announces a member; set only for rerouting
	served    bool        // scratch: the current message needs no rerouting for the group
}

func (e *matchEntry) fresh(batch *sourceBatch) bool {
	return e.policy == batch.policy && e.hasCurrentInterest()
}

// hasCurrentInterest reports whether no subscription for the entry's subject has changed since it was built.
func (e *matchEntry) hasCurrentInterest() bool { return e.stamp.Fresh() || e.stamp.Renew(e.subject) }

// final returns the entry that delivers every message on the subject, or nil if that takes a call of a transform.
func (e *matchEntry) final(batch *sourceBatch) *matchEntry {
	if e.stage == nil {
		return e
	}
	if next := e.rewritten; next != nil && next.stage == nil && next.fresh(batch) && !next.closed {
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
func (e *matchEntry) account(from *profile) *Account {
	if e.scope != nil {
		return e.scope.account
	}
	return from.account
}

// keepName takes the result of appending to e.names, and returns the appended bytes.
func (e *matchEntry) keepName(extended []byte) []byte {
	start := len(e.names)
	e.names = extended
	return extended[start:len(extended):len(extended)]
}

// promoteTaker moves a preferred member with [Target.TakeAllWhile] to the front.
func (g *queueGroup) promoteTaker() {
	i := slices.IndexFunc(g.members[:g.preferred], func(d destination) bool { return d.sub.target.takesAll != nil })
	if i >= 0 {
		g.members[0], g.members[i] = g.members[i], g.members[0]
		g.takesAll = g.members[0].sub.target.takesAll
	}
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
