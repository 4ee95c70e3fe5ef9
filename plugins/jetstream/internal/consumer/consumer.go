package consumer

import (
	"context"
	"maps"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/delivery"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
	"github.com/trellismq/trellis/plugins/jetstream/internal/selector"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// Consumer delivers the messages of a stream to clients. Its exported methods are safe for concurrent use. All times
// held as int64 are steady times in Unix ns.
type Consumer struct {
	set     *Set
	env     *env.Stream
	engine  *engine.Consumer
	name    string
	created time.Time
	hidden  bool   // a direct consumer of a mirror or source, which the API does not list
	id      uint32 // unique in the set; part of the tags of its subscriptions

	owner string // the value of metakey.Reader, which never changes

	// The tokens that name the consumer in ack and flow control subjects, each with a final dot. shortPath is
	// "<stream>.<consumer>."; longPath is "<domain>.<account hash>." and shortPath. Both are always accepted.
	shortPath, longPath string
	// The prefixes of the ack subjects that the consumer sends; see ackPrefix.
	shortAck, longAck string
	mark              wire.Mark // of its ack subjects

	config     atomic.Pointer[api.ConsumerConfig] // replaced, never modified
	author     atomic.Pointer[selector.Author]    // see storedConfig
	sampleRate atomic.Int64                       // percentage of acks that are published as metrics
	activeAt   atomic.Int64                       // last request, ack or update by a client
	ackedAt    atomic.Int64                       // last effective ack; 0 if none
	keptUntil  atomic.Int64                       // a migrated consumer waits until then for its first client
	// confirmedTo is the last stream sequence that a flow control response has named; 0 if none has.
	confirmedTo atomic.Uint64
	// awaitsAcks is set while ack waits may be all that keeps the consumer from being deleted as inactive.
	awaitsAcks atomic.Bool
	// withoutLoop is set when RedeliveryLoop has found nothing. A delivery that it would find clears it.
	withoutLoop atomic.Bool
	// belowAckLimit is set when StuckAtAckLimit has found room for a delivery. A delivery clears it.
	belowAckLimit atomic.Bool
	// progressed is set when a client settles a message, or reports that it works on one. StuckAtAckLimit clears it.
	progressed atomic.Bool

	ctx      context.Context // canceled when the consumer stops
	cancel   context.CancelFunc
	fetchCtx context.Context // ctx with the wait policy, buffer and the hook awaitDownload

	// Each is nil unless the metadata asks for it. Other goroutines read only their progress.
	forwarder   atomic.Pointer[forwarder]
	deadLetters atomic.Pointer[deadLetters]

	mailbox mailbox
	failed  failedDeliveries

	// The consumer's goroutine owns the remaining fields.
	demand       delivery.Demand // pull or push
	pull         *delivery.Pull  // nil for a push consumer
	push         *delivery.Push  // nil for a pull consumer
	out          delivery.Outbox
	buffer       *budget.Buffer     // covers the messages in out that were read from the store
	awaitsBuffer bool               // the current step has joined the queue for it
	selector     *selector.Selector // nil unless it has a filter, a transform or order per key
	hasBacklog   bool               // the stream had more messages after the last page
	stalled      bool               // the log says that the selector does not work
	deliveredAt  int64              // last delivery; 0 if none
	commitTime   time.Duration      // how long the last page with deliveries took from its fetch to its commit
	pace         pace
	pausedUntil  int64  // a wall time; 0 unless paused
	unserved     uint64 // connection of the latest pull request, until messages are next looked for; else 0
	retryAt      int64  // earliest time to repeat a failed deletion for inactivity
	renewAsideAt int64  // nanotime.Never unless jobs are set aside
	unstarted    bool   // recovered or restored, and waiting for Set.Start; it takes no steps
	stopped      bool   // deleted, being deleted or shut down
	timer        clock.Timer
	timerAt      int64 // when timer fires; nanotime.Never if it is not armed
}

// newConsumer wraps a consumer of the engine. The result has no subscriptions yet. admitted may be nil.
func newConsumer(s *Set, e *engine.Consumer, stored *storedConfig, admitted *selector.Selector) *Consumer {
	c := &Consumer{
		set: s, env: s.env, engine: e, name: e.Name(), created: stored.Created, hidden: stored.Config.Direct,
		timerAt: nanotime.Never, renewAsideAt: nanotime.Never, owner: stored.Config.Metadata[metakey.Reader],
	}
	c.shortPath = s.env.Name + "." + c.name + "."
	c.longPath = longPathPrefix(s.env) + c.shortPath
	c.shortAck, c.longAck = wire.AckPrefix+c.shortPath, wire.AckPrefix+c.longPath
	c.mark = s.markFor(&stored.Config)
	c.out.Mark = c.mark
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.buffer = s.env.Budget().NewBuffer(pageSize+s.stream.MaxMessageSize(), func() { c.wake(time.Time{}) })
	c.fetchCtx = storage.WithDownloadHook(budget.With(c.pace.init(c.ctx, &s.callLimiter), c.buffer), c.awaitDownload)
	c.touch()
	c.keptUntil.Store(c.env.FromWall(nanotime.From(e.Settings().KeptUntil)))
	if stored.Config.AckPolicy == api.AckFlowControl {
		e.DeliverInOrder()
	}
	if lastSeq := s.stream.Engine().State().Last; stored.Config.Push() {
		c.push = delivery.NewPush(demandOwner{c}, &c.out, lastSeq)
		c.demand = c.push
	} else {
		c.pull = delivery.NewPull(demandOwner{c}, &c.out, lastSeq)
		c.demand = c.pull
	}
	c.applyConfig(&stored.Config)
	c.applySelection(&stored.Config, stored.Author, admitted)
	if !c.takesAcks() {
		c.demand.HoldUntil(s.holdUntil.Load())
	}
	if stored.Config.AckPolicy == api.AckAll {
		c.spareUndelivered()
	}
	e.EnableLive()
	return c
}

// Name returns the consumer's name, which is unique in its stream.
func (c *Consumer) Name() string { return c.name }

// Config returns the current configuration. The caller must not modify it.
func (c *Consumer) Config() *api.ConsumerConfig { return c.config.Load() }

// reportedConfig is Config as a client may send it back. A consumer that asks for more replicas than its stream has
// left inherits the stream's.
func (c *Consumer) reportedConfig() *api.ConsumerConfig {
	config := c.Config()
	if config.Replicas <= max(c.set.stream.Config().Replicas, 1) {
		return config
	}
	inheriting := *config
	inheriting.Replicas = 0
	return &inheriting
}

// Hidden reports whether this is a direct consumer, which the API does not list.
func (c *Consumer) Hidden() bool { return c.hidden }

// applyConfig makes a validated configuration, which the engine already has, the current one.
func (c *Consumer) applyConfig(config *api.ConsumerConfig) {
	c.config.Store(config)
	rate, _ := config.SampleRate() // validated
	c.sampleRate.Store(int64(rate))
	c.belowAckLimit.Store(false) // the limit may be lower now
	c.pausedUntil = nanotime.From(config.PauseUntil)
	if !c.paused(c.env.Now()) {
		c.pausedUntil = 0 // a pause in the past gets no advisory of its end
	}
	c.demand.Configure(config)
	c.configureDeadLetters(config.Metadata[metakey.DeadLetter])
	c.configureForward(config)
}

// touch records client activity, which postpones deletion for inactivity, and returns the time.
func (c *Consumer) touch() (now int64) {
	now = c.env.Now()
	c.touchAt(now)
	return now
}

func (c *Consumer) touchAt(now int64) {
	c.activeAt.Store(now)
	c.noteClient()
}

// noteClient ends the waits that hold off deletion for inactivity until a client acts: for an acknowledgement, and for
// a migrated consumer's first client. The timer is set for their end, so a step has to set it anew.
func (c *Consumer) noteClient() {
	if c.keptUntil.Load() == 0 && !c.awaitsAcks.Load() {
		return
	}
	c.keptUntil.Store(0)
	c.awaitsAcks.Store(false)
	c.wake(time.Time{})
}

func (c *Consumer) paused(now int64) bool { return now < c.env.FromWall(c.pausedUntil) }

// Info returns the consumer's state as the API reports it. It waits for the consumer's goroutine.
func (c *Consumer) Info() (info *api.ConsumerInfo) {
	c.call(func() { info = c.info() })
	return info
}

// CheckedInfo is Info, but fails if the pending messages cannot be counted.
func (c *Consumer) CheckedInfo() (*api.ConsumerInfo, error) {
	if err := c.engine.CountRemaining(); err != nil {
		return nil, err
	}
	return c.Info(), nil
}

func (c *Consumer) info() *api.ConsumerInfo {
	now, state, config := c.env.Now(), c.engine.State(), c.reportedConfig()
	info := &api.ConsumerInfo{
		Stream: c.env.Name, Name: c.name, Created: c.created, Config: config,
		Delivered:     sequencePair(state.Delivered, c.env.ToWall(c.deliveredAt)),
		AckFloor:      sequencePair(state.Floor, c.env.ToWall(c.ackedAt.Load())),
		NumAckPending: state.Pending, NumRedelivered: state.Repeated, NumPending: state.Remaining,
		PushBound: c.push != nil && c.hasSubscriber(), // push.Bound may lag behind the subscriptions
		Time:      time.Unix(0, c.env.ToWall(now)).UTC(),
	}
	addConfiguredState(info)
	if c.pull != nil {
		c.pull.Tick(now)
		c.pull.Prune()
		info.NumWaiting = c.pull.Waiting()
		if len(info.PriorityGroups) > 0 {
			id, since := c.pull.Pin()
			info.PriorityGroups[0].PinnedClientID = id
			info.PriorityGroups[0].Pinned = nanotime.ToTime(c.env.ToWall(since))
		}
	}
	if c.paused(now) {
		info.Paused, info.PauseRemaining = true, config.PauseUntil.Sub(info.Time)
	}
	if c.selector != nil {
		addSelection(info, c.selectionInfo(state))
	}
	if err := c.engine.Unavailable(); err != nil {
		described := *info.Config
		described.Metadata = map[string]string{api.UnavailableKey: wire.DescribeUnavailable(err)}
		maps.Copy(described.Metadata, info.Config.Metadata)
		info.Config = &described
	}
	return info
}

// addConfiguredState completes an info with the state that follows from its configuration, on leaders and followers.
func addConfiguredState(info *api.ConsumerInfo) {
	config := info.Config
	if config.MaxDeliver == 1 {
		info.NumRedelivered = 0
	}
	if len(config.PriorityGroups) > 0 && !config.Push() {
		info.PriorityGroups = []api.PriorityGroupState{{Group: config.PriorityGroups[0]}}
	}
}

func sequencePair(p engine.Position, lastActive int64) api.SequencePair {
	return api.SequencePair{Consumer: p.Consumer, Stream: p.Stream, LastActive: nanotime.ToTime(lastActive)}
}

// demandOwner adapts a Consumer to [delivery.Consumer].
type demandOwner struct{ c *Consumer }

func (o demandOwner) State() engine.ConsumerState { return o.c.engine.State() }
func (o demandOwner) Pinned(id string)            { o.c.advisePinned(id) }
func (o demandOwner) Unpinned(reason string)      { o.c.adviseUnpinned(reason) }
func (o demandOwner) MaxMessageSize() int64       { return o.c.set.stream.MaxMessageSize() }
func (o demandOwner) Unavailable() error          { return o.c.engine.Unavailable() }
func (o demandOwner) NewFlowSubject() string      { return o.c.flowPrefix() + wire.RandomName()[:4] }

func (o demandOwner) HasInterest(inbox []byte) bool {
	return o.c.env.Broker.Interested(o.c.env.Account, subject.View(inbox))
}

func (o demandOwner) HasSpecificInterest(inbox []byte) bool {
	account := contract.Of(o.c.env.Broker).ActiveAccount(o.c.env.Account)
	return account != nil && account.HasSpecificReceiver(subject.View(inbox))
}
