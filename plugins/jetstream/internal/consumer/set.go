package consumer

import (
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/broker"
	transforms "github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/internal/base/subjectindex"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Stream is what consumers need from their stream.
type Stream interface {
	Config() *api.StreamConfig
	Engine() *engine.Stream
	// ConsumerRules returns the limits of the stream, account and server that a consumer's configuration must meet,
	// given its num_replicas.
	ConsumerRules(replicas int) *api.ConsumerPlace
	// ConsumerTier identifies the account's tier for a value of num_replicas, and returns how many consumers the stream
	// may have in it; 0 or less means any number.
	ConsumerTier(replicas int) (tier, limit int)
	// MaxConsumers returns how many consumers the stream may have in all tiers, for a new one with a value of
	// num_replicas; 0 or less means any number.
	MaxConsumers(replicas int) int
	// MaxMessageSize returns the size in bytes of the largest message that the stream can hold.
	MaxMessageSize() int64
	// Capturing returns the configuration of the account's stream that captures a subject, or nil.
	Capturing(subject string) *api.StreamConfig
	// MayTransform reports whether a transform may run between a consumer with these filters and its clients.
	MayTransform(filters []string) bool
}

// Options are the dependencies of a [Set].
type Options struct {
	Env    *env.Stream
	Stream Stream
	// Service is the stream's service. It must pass every message whose tag is not 0 to [Set.Handle], and then
	// call [Set.EndBatch].
	Service *broker.Service
	// Interest is shared by all streams of the account.
	Interest *Interest
	// AccountTotal counts the visible consumers of all streams of the account.
	AccountTotal *atomic.Int64
	// LongReplies reports whether ack and flow control subjects now have the domain and the account hash.
	LongReplies func() bool
	// Clustered stores the state of all visible consumers with the stream, so that it can be replicated or moved.
	Clustered bool
	// Changed, if set, is called when a consumer may have been created, updated or deleted.
	Changed func(name string)
}

// Set holds the consumers of one stream. It is safe for concurrent use.
type Set struct {
	env          *env.Stream
	stream       Stream
	service      *broker.Service
	interest     *Interest
	accountTotal *atomic.Int64
	longReplies  func() bool
	clustered    bool
	changed      func(name string)
	batchTime    int64 // see ackTime; only the service goroutine uses it

	forwardAcks, deadLetterAcks copyInbox
	readerStarts                readerStarts
	callLimiter                 transforms.CallLimiter

	withheldOnce sync.Once    // subscribes to the reports of withheld messages
	holdUntil    atomic.Int64 // Unix ns before which a new consumer without acknowledgements sends nothing
	suspended    atomic.Bool  // no consumer delivers, because the leadership is about to move
	catchUpUntil atomic.Int64 // see CatchesUp; 0 before the first backlog
	hasStopped   atomic.Bool  // see ExpectReload

	retentionMu wait.RWMutex // read-locked during the request of a mirror or source; see RetentionChange

	changeMu wait.RWMutex // read-locked during each change of a consumer; see lockName
	names    nameLocks
	claims   claims

	mu sync.RWMutex // guards the fields below
	index
	lastID    uint32
	unstarted []*Consumer                // wait for Start
	offline   map[string]offlineConsumer // by name
	closed    bool
	resigned  bool // another server will serve the consumers; set under changeMu too
}

// offlineConsumer is a stored consumer that this version cannot serve. It stays untouched until it is deleted.
type offlineConsumer struct {
	engine *engine.Consumer
	reason string
}

// NewSet returns an empty set.
func NewSet(o Options) *Set {
	s := &Set{
		env: o.Env, stream: o.Stream, service: o.Service, longReplies: o.LongReplies, clustered: o.Clustered,
		interest: o.Interest, accountTotal: o.AccountTotal, changed: o.Changed,
		forwardAcks:    copyInbox{prefix: wire.ForwardInboxPrefix},
		deadLetterAcks: copyInbox{prefix: wire.InboxPrefix},
		byName:         make(map[string]*Consumer), byID: make(map[uint32]*Consumer),
	}
	if o.Stream.Config().Retention == api.WorkQueueRetention {
		s.byFilter = new(subjectindex.Index[*Consumer])
	}
	return s
}

// Recover adds a consumer that the engine found in the store; [Set.Start] then serves it. If its configuration is
// unreadable or too new, the consumer is kept offline and the reason is returned.
func (s *Set) Recover(e *engine.Consumer) error {
	stored, err := decodeStoredConfig(e.Config())
	if err == nil {
		c := newConsumer(s, e, stored, nil)
		activity := e.Activity()
		c.deliveredAt = s.env.FromWall(activity.DeliveredAt)
		c.ackedAt.Store(s.env.FromWall(activity.AckedAt))
		s.addUnstarted(c)
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.offline == nil {
		s.offline = make(map[string]offlineConsumer)
	}
	s.offline[e.Name()] = offlineConsumer{e, err.Error()}
	return err
}

// addUnstarted adds a consumer that no other goroutine knows yet, and that does nothing until [Set.Start].
func (s *Set) addUnstarted(c *Consumer) {
	c.unstarted = true
	s.add(c)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unstarted = append(s.unstarted, c)
}

// Start serves the recovered and restored consumers. The engine must have the stream's settings by then.
func (s *Set) Start() {
	s.mu.Lock()
	unstarted := s.unstarted
	s.unstarted = nil
	s.mu.Unlock()
	for _, c := range unstarted {
		if c.ctx.Err() != nil { // it has been deleted
			continue
		}
		if c.pull != nil { // a push client leaves the deliver subject at the first mismatch
			c.engine.SkipUsedPositions()
		}
		if err := c.start(); err != nil {
			s.env.Log.Error("Failed to start a consumer", "consumer", c.name, "error", err)
		}
	}
}

// Get returns a consumer, or the API error that says why it is not available.
func (s *Set) Get(name string) (*Consumer, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if c := s.byName[name]; c != nil {
		return c, nil
	}
	if o, ok := s.offline[name]; ok {
		return nil, api.ErrConsumerOfflineReason.With(o.reason)
	}
	return nil, api.ErrConsumerNotFound
}

// OfflineReasons maps the name of each offline consumer to the reason. It returns nil if there are none.
func (s *Set) OfflineReasons() map[string]string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if len(s.offline) == 0 {
		return nil
	}
	reasons := make(map[string]string, len(s.offline))
	for name, o := range s.offline {
		reasons[name] = o.reason
	}
	return reasons
}

// Notify signals that a consumer may have messages. It does not block, so the stream may be locked.
func (s *Set) Notify(e *engine.Consumer, t *runqueue.Turn) {
	s.mu.RLock()
	c := s.byName[e.Name()]
	s.mu.RUnlock()
	if c != nil {
		c.notify(t)
	}
}

// HandleEvent processes an engine event that concerns a consumer.
func (s *Set) HandleEvent(e engine.Event) {
	c, err := s.Get(e.Consumer.Name())
	if err != nil {
		return
	}
	// An update may have caused the event. The engine then has its settings, and the task runs after it has ended.
	if e.Kind != engine.Disappeared && e.Consumer.Settings().DeadLetters {
		c.post(func() { c.deadLetters.Load().add(e) })
	}
	switch e.Kind {
	case engine.Exhausted:
		c.adviseMaxDeliveries(e)
	case engine.Terminated:
		c.adviseTerminated(e, e.Reason)
	case engine.Disappeared:
		c.adviseTerminated(e, "Unacknowledged message was deleted")
	}
}

func (s *Set) send(messages []broker.Outgoing) { s.env.Send(s.service, messages) }

// stoppedStatus returns the status for a pull request to a consumer that is no longer served.
func (s *Set) stoppedStatus() string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	switch {
	case s.resigned:
		return wire.StatusLeaderChanged
	case s.closed:
		return wire.StatusServerShutdown
	}
	return wire.StatusConsumerDeleted
}
