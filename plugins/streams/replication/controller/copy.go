package controller

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/replica"
)

// ErrWaiting marks a failure that is expected to pass. It is neither logged nor shown to clients.
var ErrWaiting = errors.New("waiting")

// Copy is this server's copy of one assigned stream. It is safe for concurrent use.
type Copy struct {
	account    string // its key in Controller.byAccount
	controller *Controller
	service    Service
	id         meta.ID
	name       engine.Name
	log        *slog.Logger
	assignment atomic.Pointer[meta.Assignment]

	// Written by the reconciling goroutine, of which at most one runs.
	stream       atomic.Pointer[engine.Stream]   // nil until there is data, and while a stored replica is not open
	replica      atomic.Pointer[replica.Replica] // nil for a plain stream
	lineage      atomic.Uint64                   // of the open replica
	replicaStore string                          // the store that has a replica, open or not; else empty
	shrinking    time.Time                       // since when the replica tries to end its group; else zero
	released     uint64                          // the revision whose order to delete the data was carried out

	active  atomic.Bool // the copy may serve clients
	leading atomic.Bool // it is a plain stream, or a replica that leads
	// storeChanged is set from when its store has closed or returned until the next round.
	storeChanged atomic.Bool
	// oldGroup is one more than the last lineage whose group may have been founded; 0 if there is none.
	oldGroup atomic.Uint64
	// graceEnd is set while the copy of a new stream has not worked yet; see Starting.
	graceEnd  atomic.Pointer[time.Time]
	freshness freshness
	move      storeMove

	mu      sync.Mutex
	running bool          // the reconciling goroutine exists
	dirty   bool          // it has to run again
	nextEnd chan struct{} // closed at the end of the next round that begins; nil unless a caller waits
	err     error         // of the last round
	logged  string        // the last failure that was logged, until a round succeeds
}

// newCopy takes over the stored data of a stream, if found is not nil.
func newCopy(c *Controller, a *meta.Assignment, found *Stray) *Copy {
	local := &Copy{
		controller: c, id: a.ID, name: engine.Name{Kind: c.options.Kind, Account: a.Account, Stream: a.Name},
		log: c.log.With("account", a.Account, "stream", a.Name),
	}
	local.assignment.Store(a)
	if found != nil {
		local.replicaStore = found.replicaStore
		local.stream.Store(found.Stream)
	}
	local.service = c.options.NewService(local)
	return local
}

// ID returns the stream's ID.
func (c *Copy) ID() meta.ID { return c.id }

// Service returns what Options.NewService has made for the copy.
func (c *Copy) Service() Service { return c.service }

// Assignment returns the latest assignment.
func (c *Copy) Assignment() *meta.Assignment { return c.assignment.Load() }

// Stream returns the copy's stream, or nil if none is open.
func (c *Copy) Stream() *engine.Stream { return c.stream.Load() }

// Replica returns the open replica, or nil.
func (c *Copy) Replica() *replica.Replica { return c.replica.Load() }

// Leads reports whether this server may take the stream's writes.
func (c *Copy) Leads() bool { return c.leading.Load() && c.serves() }

// serves reports whether the data that is open is the stream's, as far as the assignment tells.
func (c *Copy) serves() bool {
	a := c.Assignment()
	role := a.Role(c.controller.server)
	if !c.active.Load() || role != meta.Member && role != meta.Leaving {
		return false
	}
	inGroup := c.Replica() != nil && c.lineage.Load() == a.Lineage
	return inGroup || !c.controller.replicated(a) || c.isNewGroup(a.Lineage)
}

// LeaderName returns the server that leads the stream, or "" if none is known.
func (c *Copy) LeaderName() string {
	if r := c.Replica(); r != nil {
		return r.Group().Status().Leader
	}
	if c.Leads() {
		return c.controller.server
	}
	return ""
}

// noteGroup records that the group of a lineage may have been founded.
func (c *Copy) noteGroup(lineage uint64) { c.oldGroup.Store(lineage + 1) }

func (c *Copy) isNewGroup(lineage uint64) bool { return c.oldGroup.Load() != lineage+1 }

// Err returns why the copy does not follow its assignment, or nil.
func (c *Copy) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Wake reconciles the copy with its assignment in the background.
func (c *Copy) Wake() {
	c.mu.Lock()
	start := !c.running
	c.dirty = true
	c.running = true
	c.mu.Unlock()
	if start {
		c.controller.spawn(c.run)
	}
}

// Reconcile is Wake, but waits for the round and returns its error.
func (c *Copy) Reconcile(ctx context.Context) error {
	c.mu.Lock()
	if c.nextEnd == nil {
		c.nextEnd = make(chan struct{})
	}
	end := c.nextEnd
	c.mu.Unlock()
	c.Wake()
	select {
	case <-end:
		return c.Err()
	case <-ctx.Done():
		return ctx.Err()
	case <-c.controller.ctx.Done():
		return c.controller.ctx.Err()
	}
}

func (c *Copy) run() {
	ctx := c.controller.ctx
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.dirty && ctx.Err() == nil {
		end := c.nextEnd
		c.nextEnd = nil
		c.dirty = false
		c.mu.Unlock()
		err := c.reconcile(ctx)
		if observer, ok := c.service.(Observer); ok {
			observer.Reconciled()
		}
		if err == nil && c.graceEnd.Load() != nil && c.dataHealth() == nil {
			c.graceEnd.Store(nil)
		}
		c.mu.Lock()
		c.err = err
		if ctx.Err() == nil {
			c.logFailureLocked()
		}
		if end != nil {
			close(end)
		}
	}
	c.running = false
}

// logFailureLocked logs each failure that differs from the last one.
func (c *Copy) logFailureLocked() {
	switch {
	case c.err == nil:
		c.logged = ""
	case !errors.Is(c.err, ErrWaiting) && c.err.Error() != c.logged:
		c.logged = c.err.Error()
		c.log.Warn("Failed to apply the assignment of a stream; retrying", "error", c.err)
	}
}
