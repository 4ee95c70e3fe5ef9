package delivery

import (
	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// Source publishes messages in one account. Call Init and Bind, and then publish in batches between Begin and End.
// It belongs to one goroutine at a time, its owner; only Received and Stalls may be called by others. The owner alone
// uses the fields and those of the components, unless their comments say otherwise.
//
// The source begins and ends batches, and leaves each message to its components. These point to each other, so it must
// not be copied after Init.
type Source struct {
	from  profile     // who sends
	batch sourceBatch // the configuration of the current batch
	guard cacheGuard  // lets sweeps and changes of routes find the source

	in       outbox.Traffic  // not yet added to received
	received outbox.Counter  // as of the last Flush; any goroutine may read it
	total    *outbox.Counter // see AlsoCountIn; may be nil
	listing  listing

	// These find out what to do with a message.
	matcher      matcher      // caches match entries
	builder      entryBuilder // computes them
	publishCheck publishCheck // says what the source may publish
	peerInput    peerInput    // reads the marks in the frames of other servers

	// These deliver it.
	deferrer    deferrer    // leaves slow egress hooks to another goroutine
	deliverer   deliverer   // chooses the receivers; it contains the output
	gate        gate        // holds or queues a message while its stream has no leader
	egress      egress      // runs export, import and deliver transforms
	readerCheck readerCheck // says whether a receiver may get a message
	backlogger  backlogger  // leaves a tenant's transforms to its backlog
	importer    importer    // carries requests and responses across accounts
	peers       peerOutput  // frames messages for other servers
	rerouter    rerouter    // finds another server for a queue group

	// These report on it.
	tracer   tracer   // records the way of a traced message
	feedback feedback // records refusals and drops
}

// listing says whether a source's connection is in runner.Publishers.
type listing uint8

const (
	unlisted      listing = iota
	listed                // by this source, until it is closed
	listedByOther         // that is left to the connection's own source
)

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
	s.from = profile{
		dispatcher: d, kind: c.Kind, sendsFor: c.sendsFor(), shared: c.Shared, origin: c.Origin, connType: c.Type,
		link: c.Link, sender: (*serverSender)(d), own: c.Own, peer: c.Peer, reachesServices: c.ReachesServices,
		echo: true,
	}
	if c.Link == nil {
		s.from.link = new(netio.Link)
	}
	s.from.link.WaitsForSlots = c.Kind == KindClient || c.Kind == KindLeaf
	if s.from.isLeaf() {
		s.from.leaf = c.Peer.leafLink()
		s.from.cluster = []byte(s.from.leaf.Cluster)
	}
	s.connect()
	if c.Shared {
		s.batch.sharedWait = new(sharedWait)
	}
	s.matcher.cache.budget = &d.cacheBudget
	s.deliverer.output.own.target = c.Own
	s.deliverer.random.seed()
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
	if !s.batch.inBatch {
		s.guard.inUse.Lock()
		defer s.guard.unlock()
	}
	s.from.account, s.publishCheck.permissions = a, permissions
	s.matcher.cache.moveTo(a)
	s.batch.findTenant()
	s.batch.detachIfSlow()
	s.Invalidate()
}

// Account returns the account that the source is bound to.
func (s *Source) Account() *Account { return s.from.account }

// SetEcho sets whether the source's own target receives its messages.
func (s *Source) SetEcho(on bool) {
	s.from.echo = on
	s.Invalidate()
}

// Invalidate makes the source rebuild its cached matches.
func (s *Source) Invalidate() { s.batch.invalidate() }

// Received returns the traffic of all finished batches.
func (s *Source) Received() outbox.Traffic { return s.received.Load() }

// AlsoCountIn adds that traffic to a total that other sources may share. It must precede the first batch.
func (s *Source) AlsoCountIn(total *outbox.Counter) { s.total = total }

// Stalls returns how often the source was stalled by a congested receiver.
func (s *Source) Stalls() int64 { return s.deliverer.output.stalls.Load() }

// Begin starts a batch, or resumes it after a wait. The whole batch uses the generation that is current at its start.
func (s *Source) Begin() {
	if !s.batch.inBatch {
		s.guard.inUse.Lock()
		s.batch.inBatch = true
		s.deliverer.output.pacing.BeginRead(s.from.link.Lookahead != nil, s.from.link.Encrypted())
		s.from.link.Lookahead = nil
		s.guard.followRouteEpoch()
		s.useGeneration(s.from.dispatcher.configured.acquire())
	}
	s.from.link.BatchTime = s.from.dispatcher.config.Clock.Now().UnixNano()
}

// ContinueIn makes the rest of the batch use a generation that the caller holds. It is for messages that have passed
// that generation's earlier hooks elsewhere.
func (s *Source) ContinueIn(g *Generation) {
	if g == s.batch.generation {
		return
	}
	s.Flush()
	g.Hold()
	s.batch.generation.Release()
	s.useGeneration(g)
}

func (s *Source) useGeneration(g *Generation) {
	newPipeline := s.batch.useGeneration(g)
	if newPipeline {
		s.egress.forgetPipeline()
		s.matcher.clearStageCaches()
		s.listPublisher()
	}
	s.batch.detachIfSlow()
}

// Publish delivers m without permission checks, subject mappings or publish transforms, and reports whether any
// receiver accepted it. storedDenied says that a receiver's permissions deny the message's StoredSubject.
func (s *Source) Publish(m *Message) (accepted, storedDenied bool) {
	s.count(m)
	s.batch.classify(m)
	if s.from.sendsForOthers() {
		m.MarkDelegated()
	}
	result := s.deferrer.deliverInPhases(s.matcher.lookup(m.Subject), m)
	return result.accepted, result.storedDenied
}

// PublishTo is Publish for a message that only the subscriptions of one target get. It passes no transform.
func (s *Source) PublishTo(t *Target, m *Message) {
	s.count(m)
	s.batch.classify(m)
	if s.from.sendsForOthers() {
		m.MarkDelegated()
	}
	s.deliverer.deliverTo(t, s.matcher.lookup(m.Subject), m)
}

func (s *Source) count(m *Message) {
	s.in.Messages++
	s.in.Bytes += int64(len(m.Payload))
	s.deliverer.output.pacing.AddInput(len(m.Subject) + len(m.Reply) + len(m.Payload) + minFraming)
}

// Reply stages protocol text for the source's own target, in order with its messages.
func (s *Source) Reply(text string) { s.deliverer.output.reply(text) }

// DeferWrites moves small writes to the end of a poll batch that the calling goroutine serves. Nil turns that off.
func (s *Source) DeferWrites(batch *netio.PollBatch) { s.deliverer.output.borrowedBatch = batch }

// InTurn names the turn in which a source without a connection sends, or nil when it has done so. Small writes wait for
// the end of that turn, and a wait or a transform hands it over.
func (s *Source) InTurn(t *runqueue.Turn) { s.from.link.Borrow(t) }

// Sync stages the messages that the source still holds, and updates the delivery counts of subscriptions. Call it
// before changing subscriptions in the middle of a batch.
func (s *Source) Sync() { s.deliverer.output.flushCounts() }

// Flush updates the statistics and then writes all staged output, so that a PONG follows the counting of the messages
// before it. The source then holds no reference to its messages. The owner may also call it between batches.
func (s *Source) Flush() {
	if s.in.Messages > 0 {
		s.received.Add(s.in)
		if s.total != nil {
			s.total.Add(s.in)
		}
		// Accounts count only the traffic of connections.
		if s.from.kind != KindService && s.from.sendsFor != forEvents {
			s.from.account.AddReceived(s.in.Messages, s.in.Bytes)
		}
		if s.from.isPeer() {
			s.from.account.peerTraffic[s.from.kind].received.Add(s.in)
		}
		s.in = outbox.Traffic{}
	}
	s.deliverer.output.flush()
	if s.batch.inBatch { // otherwise the scratch is clear, and a sweep may be dropping it
		s.deliverer.output.clearScratch()
		s.egress.clearScratch()
	}
	if len(s.batch.arena) > 0 {
		s.batch.arena.Free()
	}
}

// End flushes and ends the batch.
func (s *Source) End() {
	bytes := s.in.Bytes
	if s.batch.inBatch {
		s.finishBatch()
		s.guard.setSwept(s.guard.swept || s.hasCaches())
		s.guard.unlock()
		if s.from.shared {
			s.deferrer.applyBackpressure()
		}
	} else {
		s.from.link.LargePayloads = false
		s.Flush()
	}
	if s.deliverer.output.paused != nil {
		s.deliverer.output.awaitResumption(bytes)
	}
	s.from.endWait()
}

func (s *Source) finishBatch() {
	s.from.link.LargePayloads = s.in.Messages > 0 && s.in.Bytes >= s.in.Messages*largePayload
	s.Flush()
	if s.deliverer.output.pacing.LateWrites() > 0 {
		s.from.link.Lookahead = nil
	}
	hadPipeline := s.batch.stagesActive()
	s.batch.end()
	if hadPipeline && s.batch.hasReplacedPipeline() { // its sweep may be over
		s.guard.pruneDue.Store(true)
	}
	s.deferrer.endBatch()
}

// Close ends any batch and releases the caches.
func (s *Source) Close() {
	if !s.batch.inBatch {
		s.guard.inUse.Lock()
	}
	defer s.guard.inUse.Unlock()
	s.peerInput.abortSplits()
	s.finishBatch()
	s.unlistPublisher()
	s.deferrer.queue.orphan()
	s.dropCaches()
}

// listPublisher adds the source's connection to the dispatcher's table, if the pipeline may look for it there.
func (s *Source) listPublisher() {
	if s.listing != unlisted || !s.from.isConnection() || s.batch.pipeline == nil {
		return
	}
	// NATS Streaming is a service, and runs publish transforms too.
	reads := s.batch.pipeline.Reads(transform.OnPublish) | s.batch.pipeline.Reads(transform.OnIngest)
	if reads&transform.Publisher != 0 {
		s.listing = listed
		s.from.dispatcher.transforms.Publishers.Add(s.from.own.id, s.from.sender)
	}
}

func (s *Source) unlistPublisher() {
	if s.listing == listed {
		s.listing = unlisted
		s.from.dispatcher.transforms.Publishers.Close(s.from.own.id, s.from.sender.Identity())
	}
}
