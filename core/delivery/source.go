package delivery

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery/hold"
	"github.com/trellismq/trellis/core/delivery/internal/backlog"
	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/buffer"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// Source publishes messages in one account. Call Init and Bind, and then publish in batches between Begin and End.
// It belongs to one goroutine at a time, its owner; only Received and Stalls may be called by others. The owner alone
// uses the fields, unless their comments say otherwise.
type Source struct {
	// Init sets these. Afterwards only number, cluster, sender, observer, echo and sendsFor change.
	dispatcher *Dispatcher
	kind       Kind
	number     uint64              // unique in the process; 0 until id is first called
	origin     uint64              // the server that the messages come from; its subscriptions do not get them
	connType   auth.ConnectionType // what transforms see
	link       *netio.Link         // never nil
	own        *Target             // the target of the same connection, or nil
	peer       *Target             // the server that the messages come from, or nil
	leaf       *LeafLink           // of peer, or nil
	cluster    []byte              // of the leaf node that the current message comes from; may be empty
	sender     Sender              // never nil
	observer   Observer            // set during Publisher.PublishObserved
	echo       bool                // own receives the source's messages
	sendsFor   sendsFor            // decides what it waits for

	account     *Account             // nil until Bind
	permissions *account.Permissions // nil allows everything
	// policy changes with everything besides interest that cached matches depend on. It is never noPolicy.
	policy   uint64
	pipeline *pipeline.Pipeline // of the current or the last batch; may be nil
	inBatch  bool               // between Begin and End, during which pipeline is referenced
	listed   bool               // in runner.Publishers
	// generation is nil outside a batch, because it refers to all later ones.
	generation       *Generation
	generationNumber uint32 // of the current or the last batch
	// routeEpoch is Dispatcher.routeEpoch at the start of the current or the last batch. Any goroutine may read it.
	routeEpoch atomic.Uint64

	// inUse keeps a sweep, which runs on another goroutine, from the pipeline and the caches. It also guards swept. The
	// owner holds it during a batch, Bind and Close.
	inUse    sync.Mutex
	swept    bool        // in sweeper.sources
	pruneDue atomic.Bool // the caches are to be pruned as soon as inUse is free; a sweep sets it too

	// These five parts point back to the source, which must therefore not be copied after Init.
	matcher  matcher
	output   output
	egress   egress
	importer importer
	gate     gate

	returned *matchEntry     // scratch for responses with a reply prefix; nil until needed
	random   rand.PCG        // seeded by Init
	arena    buffer.Arena    // backs the messages created during the batch
	trace    *msgtrace.Trace // of the message being delivered, or nil

	refusedCommands int // delegated messages that have been kept from a receiver of commands

	holdBudget hold.Budget // limits the waits for holds of leaf clusters

	entrySubjects []string // the patterns for which the hub is known to choose an entry server

	split      *splitMessage            // whose parts are being delivered, or nil
	openSplits map[uint64]*splitMessage // the peer's incomplete messages, by ID
	heldParts  int                      // bytes in the bundles of all those

	in       outbox.Traffic // not yet added to received
	received outbox.Counter // as of the last Flush; any goroutine may read it

	worker         *backlogWorker   // that owns the source, or nil
	backlogEntries []*backlog.Entry // of the message being delivered
	// tenantContext is set while the source is a connection that may run its own account's transforms.
	tenantContext context.Context

	shared *sharedSender // nil unless the source sends for many clients

	reachesServices func(subject []byte) bool // says on which subjects services may get messages; nil: on all
}

// SourceConfig describes a [Source].
type SourceConfig struct {
	Kind Kind
	// Own is the target of the same connection, or nil.
	Own *Target
	// Origin identifies the server that the messages come from. Subscriptions with that origin do not get them.
	Origin uint64
	// Peer is the target of the same connection if that leads to another server. See [Source.PublishRouted].
	Peer *Target
	// Type is the connection type that transforms see.
	Type auth.ConnectionType
	// Link is the connection's link to its socket, or nil if there is none.
	Link *netio.Link
	// ReachesServices, if set, says on which subjects the source's messages may go to services.
	ReachesServices func(subject []byte) bool
	// Shared says that the source sends for many clients, so that it must not wait long for the egress hooks of some.
	// It may be bound only once.
	Shared bool
}

// Init prepares the source, with echo on.
func (s *Source) Init(d *Dispatcher, c SourceConfig) {
	s.dispatcher, s.kind, s.own, s.origin, s.connType, s.link = d, c.Kind, c.Own, c.Origin, c.Type, c.Link
	if s.link == nil {
		s.link = new(netio.Link)
	}
	s.link.WaitsForSlots = c.Kind == KindClient || c.Kind == KindLeaf
	s.peer, s.echo = c.Peer, true
	s.reachesServices = c.ReachesServices
	s.sender = (*serverSender)(d)
	s.sendsFor = c.sendsFor()
	if c.Shared {
		s.shared = new(sharedSender)
	}
	if s.isLeaf() {
		s.leaf = c.Peer.leafLink()
		s.cluster = []byte(s.leaf.Cluster)
	}
	s.matcher.source, s.output.source, s.egress.source, s.importer.source = s, s, s, s
	s.gate.source = s
	s.matcher.cache.budget = &d.cacheBudget
	s.output.own.target = c.Own
	s.random.Seed(rand.Uint64(), rand.Uint64())
}

// newServiceSource returns a source in a batch, for messages of the server itself. The caller must close it.
func newServiceSource(d *Dispatcher, a *Account) *Source {
	s := new(Source)
	s.Init(d, SourceConfig{Kind: KindService})
	s.Bind(a, nil)
	s.Begin()
	return s
}

// Bind moves the source to an account. Nil permissions allow everything.
func (s *Source) Bind(a *Account, permissions *account.Permissions) {
	if !s.inBatch {
		s.inUse.Lock()
		defer s.unlock()
	}
	s.account, s.permissions = a, permissions
	s.matcher.cache.moveTo(a)
	s.findTenant()
	s.detachIfSlow()
	s.Invalidate()
}

// Account returns the account that the source is bound to.
func (s *Source) Account() *Account { return s.account }

// SetEcho sets whether the source's own target receives its messages.
func (s *Source) SetEcho(on bool) {
	s.echo = on
	s.Invalidate()
}

// Invalidate makes the source rebuild its cached matches.
func (s *Source) Invalidate() { s.policy++ }

// Received returns the traffic of all finished batches.
func (s *Source) Received() outbox.Traffic { return s.received.Load() }

// Stalls returns how often the source was stalled by a congested receiver.
func (s *Source) Stalls() int64 { return s.output.stalls.Load() }

// Begin starts a batch, or resumes it after a wait. The whole batch uses the generation that is current at its start.
func (s *Source) Begin() {
	if !s.inBatch {
		s.inUse.Lock()
		s.inBatch = true
		s.output.pacing.BeginRead(s.link.Lookahead != nil, s.link.Encrypted())
		s.link.Lookahead = nil
		s.followRouteEpoch()
		s.useGeneration(s.dispatcher.configured.acquire())
	}
	s.link.BatchTime = s.dispatcher.config.Clock.Now().UnixNano()
}

// ContinueIn makes the rest of the batch use a generation that the caller holds. It is for messages that have passed
// that generation's earlier hooks elsewhere.
func (s *Source) ContinueIn(g *Generation) {
	if g == s.generation {
		return
	}
	s.Flush()
	g.Hold()
	s.generation.Release()
	s.useGeneration(g)
}

func (s *Source) useGeneration(g *Generation) {
	s.generation = g
	if g.number != s.generationNumber {
		s.generationNumber = g.number
		s.Invalidate()
	}
	if p := g.pipeline; p != s.pipeline {
		s.pipeline = p
		s.egress.forgetPipeline()
		s.matcher.clearStageCaches()
		s.Invalidate()
		s.listPublisher()
		s.findTenant()
	}
	s.detachIfSlow()
}

func (s *Source) findTenant() {
	s.tenantContext = nil
	if s.pipeline != nil && s.isConnection() && s.account != nil &&
		s.pipeline.TenantHooks(s.account.name)&(transform.OnPublish|transform.OnDeliver) != 0 {
		s.tenantContext = connContext{s.dispatcher.ctx, s.sender.Done()}
	}
}

// detachIfSlow leaves a goroutine that serves other connections too, if a transform may block.
func (s *Source) detachIfSlow() {
	if s.stagesActive() && (s.pipeline.Blocks() || s.tenantContext != nil) {
		s.link.Detach()
	}
}

// transformContext returns the context for a transform that runs on the source's goroutine. A tenant stops waiting for
// its budget when the connection closes. The call may first wait for the work of other connections.
func (s *Source) transformContext() context.Context {
	s.beginCompute(1)
	if s.tenantContext != nil {
		return s.tenantContext
	}
	if s.shared != nil {
		return s.shared.transformContext(s.dispatcher.ctx)
	}
	return s.dispatcher.ctx
}

// stagesActive reports whether transforms can run.
func (s *Source) stagesActive() bool { return s.inBatch && s.pipeline != nil }

// Publish delivers m without permission checks, subject mappings or publish transforms, and reports whether any
// receiver accepted it. storedDenied says that a receiver's permissions deny the message's StoredSubject.
func (s *Source) Publish(m *Message) (accepted, storedDenied bool) {
	s.count(m)
	s.classify(m)
	if s.sendsForOthers() {
		m.MarkDelegated()
	}
	result := s.deliverInPhases(s.matcher.lookup(m.Subject), m)
	return result.accepted, result.storedDenied
}

func (s *Source) count(m *Message) {
	s.in.Messages++
	s.in.Bytes += int64(len(m.Payload))
	s.output.pacing.AddInput(len(m.Subject) + len(m.Reply) + len(m.Payload) + minFraming)
}

// Reply stages protocol text for the source's own target, in order with its messages.
func (s *Source) Reply(text string) { s.output.reply(text) }

// DeferWrites moves small writes to the end of a poll batch that the calling goroutine serves. Nil turns that off.
func (s *Source) DeferWrites(batch *netio.PollBatch) { s.output.borrowedBatch = batch }

// Sync stages the messages that the source still holds, and updates the delivery counts of subscriptions. Call it
// before changing subscriptions in the middle of a batch.
func (s *Source) Sync() { s.output.flushCounts() }

// Flush updates the statistics and then writes all staged output, so that a PONG follows the counting of the messages
// before it. The source then holds no reference to its messages. The owner may also call it between batches.
func (s *Source) Flush() {
	if s.in.Messages > 0 {
		s.received.Add(s.in)
		if s.kind != KindService && s.sendsFor != forEvents { // accounts count only the traffic of connections
			s.account.AddReceived(s.in.Messages, s.in.Bytes)
		}
		if s.isPeer() {
			s.account.peerTraffic[s.kind].received.Add(s.in)
		}
		s.in = outbox.Traffic{}
	}
	s.output.flush()
	if s.inBatch { // otherwise the scratch is clear, and a sweep may be dropping it
		s.clearScratch()
	}
	if len(s.arena) > 0 {
		s.arena.Free()
	}
}

// clearScratch drops the copies of messages, with which an idle source would keep a whole read buffer alive.
func (s *Source) clearScratch() {
	if s.output.view != nil {
		*s.output.view = Message{}
	}
	if s.egress.scratch != nil {
		*s.egress.scratch = Message{}
	}
	s.output.renamed.name = nil
}

// End flushes and ends the batch.
func (s *Source) End() {
	bytes := s.in.Bytes
	if s.inBatch {
		s.finishBatch()
		s.setSwept(s.swept || s.pipeline != nil || s.output.byTarget != nil || s.matcher.cache.entries != nil)
		s.unlock()
		if s.shared != nil {
			s.applyBackpressure()
		}
	} else {
		s.link.LargePayloads = false
		s.Flush()
	}
	if s.output.paused != nil {
		s.awaitResumption(bytes)
	}
	s.endWait()
}

func (s *Source) finishBatch() {
	s.link.LargePayloads = s.in.Messages > 0 && s.in.Bytes >= s.in.Messages*largePayload
	s.Flush()
	if s.output.pacing.LateWrites() > 0 {
		s.link.Lookahead = nil
	}
	if s.stagesActive() {
		s.pipeline.Release()
		if s.pipeline != s.dispatcher.transforms.Current() { // its sweep may be over
			s.pruneDue.Store(true)
		}
	}
	s.inBatch = false
	s.generation = nil
	if s.shared != nil {
		s.shared.endBatch()
	}
}

// Close ends any batch and releases the caches.
func (s *Source) Close() {
	if !s.inBatch {
		s.inUse.Lock()
	}
	defer s.inUse.Unlock()
	s.abortSplits()
	s.finishBatch()
	s.unlistPublisher()
	if s.shared != nil {
		s.shared.deferred.orphan()
	}
	s.dropCaches()
}

// id returns a number that no other source of the process has.
func (s *Source) id() uint64 {
	if s.number == 0 {
		s.number = lastSourceID.Add(1)
	}
	return s.number
}

var lastSourceID atomic.Uint64

// role describes the source for the rules of reserved subjects.
func (s *Source) role() account.Publisher {
	return account.Publisher{Client: s.kind == KindClient, System: s.dispatcher.IsSystem(s.account.Account)}
}

// randomBelow returns a random number in [0, n).
func (s *Source) randomBelow(n int) int {
	if n == 1 {
		return 0
	}
	return int(s.random.Uint64() >> 33 * uint64(n) >> 31)
}
