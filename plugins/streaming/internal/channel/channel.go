package channel

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timebase"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
	"github.com/trellismq/trellis/plugins/streaming/limits"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// Log holds the messages of a channel.
type Log interface {
	// Append stores a batch like that of engine.Stream. The tag of its first message, a store.Settler, gets it back, in
	// order and one batch at a time.
	Append(b *engine.Batch)
	// Read fills f with up to n messages from a sequence on. f is empty if there are none. In their place it may hold
	// one record whose time is store.Withheld.
	Read(ctx context.Context, from uint64, n int, f *storage.Frame) error
	// Seek returns the sequence of the first message at or after t, or 0 if there is none.
	Seek(ctx context.Context, t time.Time) (uint64, error)
	// State returns the last known state without blocking. Refresh makes that current.
	State() engine.State
	Refresh(ctx context.Context) error
}

// Shared is what all channels of a server have in common.
type Shared struct {
	Conn     natsconn.Conn
	Registry *registry.Registry
	Clock    clock.Clock
	Log      *slog.Logger
	Traffic  *Traffic
	// EnforcesMaxPayload says that Conn refuses a message above its MaxPayload.
	EnforcesMaxPayload bool
	// Tracef, if set, logs deliveries and acknowledgements.
	Tracef func(format string, args ...any)
	// Released is called with the size of a batch of publishes when it has been acknowledged.
	Released func(bytes int)

	lastGroupID atomic.Uint64
}

// Traffic counts the publishes and deliveries of a server.
type Traffic struct {
	InMessages, InBytes, OutMessages, OutBytes atomic.Uint64
}

// Channel is a channel. Add and Take must be called one at a time; all other methods are safe for concurrent use.
type Channel struct {
	name   string
	log    Log
	limits limits.Channel
	shared *Shared

	transforms Transforms // of deliveries; may be nil

	open      *engine.Batch // collects publishes until Take
	scratch   []byte        // of Add
	lastAdded string        // the client of the last Add
	direct    sender        // of Settled
	warned    bool          // that limits remove messages; belongs to Settled

	wake chan struct{}
	stop context.CancelFunc // nil until Start
	done chan struct{}

	mu              sync.Mutex
	groups          []*group
	named           map[groupKey]*group // durables and queue groups
	online          int                 // subscriptions
	offline         int                 // groups
	dropped         []uint64            // IDs of restored groups that have lost all their clients
	settled         []*engine.Batch     // stored, and waiting for the next round
	acknowledging   bool                // the current round has batches
	lastActivity    time.Time
	begun, finished uint64      // numbers of batches
	publishers      []publisher // of the unfinished batches, in their order
	barriers        []barrier
	stopped         bool // there will be no more rounds

	takenBytes atomic.Int64
	splits     sync.Map // the *Split of each part in flight, by partKey
}

// New returns a channel that does not deliver until Start. transforms may be nil.
func New(name string, log Log, l limits.Channel, transforms Transforms, shared *Shared) *Channel {
	return &Channel{
		name: name, log: log, limits: l, transforms: transforms, shared: shared, named: make(map[groupKey]*group),
		wake: make(chan struct{}, 1), done: make(chan struct{}), lastActivity: shared.Clock.Now(),
	}
}

// Name returns the channel's name.
func (c *Channel) Name() string { return c.name }

// Start begins to deliver.
func (c *Channel) Start() {
	var ctx context.Context
	ctx, c.stop = context.WithCancel(context.Background())
	c.Wake()
	go (&deliverer{Channel: c, clock: timebase.Of(c.shared.Clock)}).run(ctx)
}

// Wake makes the channel look for messages to deliver.
func (c *Channel) Wake() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// Stop ends deliveries, and begins to save the positions that have changed.
func (c *Channel) Stop() {
	if c.stop == nil {
		return
	}
	c.stop()
	<-c.done
	c.mu.Lock()
	defer c.mu.Unlock()
	c.saveChangedLocked()
}

// DeleteSubscriptions begins to remove all groups of a stopped channel from the registry.
func (c *Channel) DeleteSubscriptions() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, g := range c.groups {
		c.shared.Registry.Delete(&registry.Group{ID: g.id})
	}
	c.groups, c.offline = nil, 0
	clear(c.named)
}

// Idle returns for how long the channel has had neither an active subscription nor a publish.
func (c *Channel) Idle() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.online > 0 || c.finished < c.begun {
		return 0
	}
	return c.shared.Clock.Now().Sub(c.lastActivity)
}
