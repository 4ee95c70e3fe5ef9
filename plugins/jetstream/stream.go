package jetstream

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/counter"
	"github.com/trellismq/trellis/plugins/jetstream/internal/directget"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/mirror"
	"github.com/trellismq/trellis/plugins/jetstream/internal/roster"
	"github.com/trellismq/trellis/plugins/jetstream/internal/schedule"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// defaultMaxBuffered is the default of Settings.MaxBuffered.
const defaultMaxBuffered = 128 << 20

func (js *JetStream) maxBuffered() int64 {
	return cmp.Or(js.settings.Load().MaxBuffered, defaultMaxBuffered)
}

// Tags in the stream's inbox. All others belong to its consumers.
const (
	tagPublish uint32 = 0  // a message on one of the stream's subjects
	tagBundle  uint32 = 15 // the parts of a split message
)

// stream serves one stream of the engine to clients. Its exported methods implement the engine's frontend and the
// Stream interfaces of the internal packages.
type stream struct {
	*env.Stream
	js      *JetStream
	account *account
	engine  *engine.Stream
	service *broker.Service // receives publishes and consumer traffic
	config  atomic.Pointer[compiledConfig]
	next    atomic.Pointer[nextConfig] // nil unless an update is under way

	publisher *publisher
	consumers *consumer.Set
	upstreams *mirror.Set
	scheduler *schedule.Scheduler
	counters  *counter.Cache
	totals    *counter.Loader
	migration migration
	// directGets is nil unless the configuration allows them. It is guarded by account.changeMu, or in a
	// cluster by localCopy.serviceMu.
	directGets *directget.Service
	// subjects are those that start has subscribed to, sorted. They are guarded like directGets.
	subjects []string

	accountedBytes atomic.Int64 // the stream's part of account.usage and JetStream.streamBytes
	unaccounted    bool         // set for good by close; guarded by the lock of the engine's stream

	// These are the latest refusals for lack of room, or nil.
	refusedForAccount atomic.Pointer[accountRefusal]
	refusedAsFull     atomic.Pointer[fullRefusal]

	revisionDeleted atomic.Pointer[time.Time] // see api.DeletedKey; nil before the first

	reservedLocally int64 // the stream's part of catalog.local; guarded by account.mu

	// emptyFirstSeq is reported as the first sequence while the stream has never had a message: 0, or what its snapshot
	// stated.
	emptyFirstSeq uint64

	// These are used only in a cluster.
	local      *localCopy
	recorder   *roster.Recorder
	replicated bool             // engine belongs to a replica
	ready      atomic.Bool      // it has started, and has not begun to close
	standsIn   atomic.Bool      // see isStandIn
	version    atomic.Uint64    // of the configuration; see document.Version
	ledTier    int              // where accountedBytes count in account.cluster; guarded like unaccounted
	endReports func(last int64) // see meta.Cluster.ReportStreamBytes; nil unless it is a leader's frontend
}

// newStream builds the frontend of a stream, which has no subscriptions yet. existing is the engine's stream if it
// comes from a store or a snapshot. If it is nil, the caller creates one and sets s.engine.
func (a *account) newStream(config *api.StreamConfig, existing *engine.Stream) (*stream, error) {
	compiled, err := compileConfig(config)
	if err != nil {
		return nil, err
	}
	js := a.js
	s := &stream{Stream: js.env.ForStream(a.name, config.Name), js: js, account: a, engine: existing}
	s.config.Store(compiled)
	s.ReadHeader = s.withLateOrigin
	s.migration.closed.Store(existing != nil && existing.Settings().Importing)
	s.publisher = newPublisher(s)
	options := broker.ServiceOptions{
		Name: "stream " + config.Name, NoEcho: true, Handle: s.handle, Drained: s.drained, Trace: s.trace,
		MaxPending: js.maxBuffered(),
		Refusal: broker.Refusal{
			Header: header.AppendStatus(nil, "429 Too Many Requests"),
			Body:   s.publisher.acks.AppendError(nil, api.ErrStreamTooManyRequests),
		},
	}
	if s.service, err = js.Broker.NewService(options); err != nil {
		return nil, fmt.Errorf("starting stream %q: %w", config.Name, err)
	}
	contract.ServiceOf(s.service).TakeBundles(tagPublish, tagBundle)
	contract.ServiceOf(s.service).SendForOthers()
	contract.ServiceOf(s.service).RunInTurns()
	contract.ServiceOf(s.service).RefuseOnlyIf(s.publisher.gate.allowsOverflow)
	s.consumers = consumer.NewSet(consumer.Options{
		Env: s.Stream, Stream: s, Service: s.service, LongReplies: js.longReplies.Load,
		Interest: &a.interest, AccountTotal: &a.consumers, Clustered: js.cluster != nil, Changed: s.consumerChanged,
	})
	s.upstreams = mirror.NewSet(s.Stream, s, existing != nil)
	s.scheduler = schedule.New(s.Stream, s)
	s.counters = counter.NewCache(s.Stream, s)
	s.totals = counter.NewLoader(s.counters, s.publisher.appendPrepared)
	return s, nil
}

// Config returns the current configuration. The caller must not modify it.
func (s *stream) Config() *api.StreamConfig { return s.config.Load().StreamConfig }

// inbox returns the queue of the stream's service.
func (s *stream) inbox() *outbox.Outbox { return contract.ServiceOf(s.service).Inbox() }

// turn returns the turn in which the inbox is being drained, or nil. Only the goroutine that drains it may call it.
func (s *stream) turn() *runqueue.Turn { return contract.ServiceOf(s.service).Turn() }

// Engine returns the engine's stream.
func (s *stream) Engine() *engine.Stream { return s.engine }

// Go runs a task in the background until JetStream closes.
func (s *stream) Go(task func(context.Context)) { s.js.background(task) }

// Capturing returns the configuration of the account's stream that captures a subject, or nil.
func (s *stream) Capturing(subject string) *api.StreamConfig {
	if c := s.js.cluster; c != nil {
		return c.capturing(s.Account, subject)
	}
	return s.account.capturing(subject)
}

func (c *cluster) capturing(account, subject string) *api.StreamConfig {
	a := c.Meta.Lookup(account, c.Meta.Capturing(account, []byte(subject)))
	if a == nil {
		return nil
	}
	config, err := c.configOf(a)
	if err != nil { // a newer server may serve it
		return new(api.StreamConfig)
	}
	return config
}

func (a *account) capturing(name string) *api.StreamConfig {
	if !subject.ValidSubscription(name) {
		return nil
	}
	a.mu.RLock()
	defer a.mu.RUnlock()
	for s := range a.streams.bySubject.Overlapping(name) {
		return s.Config()
	}
	return nil
}

func (s *stream) stopDirectGets() {
	if s.directGets != nil {
		s.directGets.Close()
		s.directGets = nil
	}
}

// handle routes one message of the stream's inbox. Its calls do not overlap.
func (s *stream) handle(m *broker.Message) {
	s.publisher.taken++
	if m.Tag == tagPublish {
		s.publisher.handle(m)
		return
	}
	if m.Tag == tagBundle {
		s.publisher.handleBundle(m)
		return
	}
	s.consumers.Handle(m)
}

// drained ends a batch of calls of handle.
func (s *stream) drained() {
	s.consumers.EndBatch()
	s.publisher.drained()
}

// close stops serving the stream. The engine keeps it.
func (s *stream) close() {
	s.upstreams.Close()
	s.consumers.Close()
	s.closeIntake()
	s.leaveEngine()
}

// closeIntake ends the subscriptions of the stream, and drops the messages that it has taken but not appended.
func (s *stream) closeIntake() {
	s.service.Close()
	s.publisher.abandonIngest()
	s.publisher.outages.close()
	s.publisher.fast.DropAll()
	s.publisher.atomic.DropAll()
}

// leaveEngine ends the last uses of the engine's stream. The consumers and upstreams must be closed.
func (s *stream) leaveEngine() {
	s.scheduler.Close()
	s.releaseUsage()
	s.stopDirectGets()
}

// adviseStreamAction publishes the advisory that a stream was created, updated or deleted.
func adviseStreamAction(s *env.Stream, event, action string) {
	s.Advise(event, func() any {
		return &api.StreamActionAdvisory{Advisory: s.NewAdvisory("stream_action"), Stream: s.Name, Action: action}
	})
}
