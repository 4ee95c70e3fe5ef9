package controller

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/invariant"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
)

// retryInterval is how often failed work is tried again.
const retryInterval = time.Second

// Catalog is the authority that decides the assignments. A [meta.Cluster] is one.
type Catalog interface {
	// Current reports whether this server is in contact with the catalog's leader, and has applied its changes.
	Current() bool
	// Converged reports that a stream's group has exactly the members of an assignment.
	Converged(context.Context, *meta.Assignment) error
	// Release reports that this server has deleted its obsolete copy. It must not block.
	Release(meta.ID)
}

// Service is the frontend's side of one copy.
type Service interface {
	// Frontend serves a replica for as long as it is open.
	engine.Frontend
	// Settings returns the settings with which the copy is created. Their store is that of a new copy.
	Settings(a *meta.Assignment, replicated bool) (engine.Settings, error)
	// Sync starts or stops the service to clients, so that it matches the copy's Leads and Readable. It is also called
	// when the copy's stream has been replaced. It may be called concurrently. Once a plain stream no longer leads,
	// Sync must wait until all its batches are settled.
	Sync()
	// Maintain runs at the end of each round that leaves the copy as it is assigned. After an error it runs again soon.
	Maintain(context.Context) error
}

// Limited is a [Service] whose follower must keep within a storage limit.
type Limited interface {
	// Quota implements the option of that name for a replica.
	Quota() consensus.Quota
}

// Observer is a [Service] that follows the state of its copy.
type Observer interface {
	// Reconciled runs at the end of every round, also one that has failed or has dropped the copy.
	Reconciled()
}

// Options describe a [Controller].
type Options struct {
	Engine  *engine.Engine
	Node    *consensus.Node
	Catalog Catalog
	// Moves may be nil if no assignment names a store.
	Moves MoveCatalog
	Log   *slog.Logger

	// Kind is that of the frontend's streams in the engine.
	Kind string
	// Owns, if set, selects the frontend's streams among those of its kind.
	Owns func(engine.Name) bool
	// AlwaysReplicated gives a stream a group even if it has one member.
	AlwaysReplicated bool
	// Incarnation returns the incarnation of a store, or 0 if it takes no replicas.
	Incarnation func(store string) uint64
	// AwaitsData, if set, implements the option of that name for a stream's empty replica in a store.
	AwaitsData func(a *meta.Assignment, store string) bool
	// RecallMark, if set, obtains the high-water mark of a stream that restarts on this server.
	RecallMark func(context.Context, *meta.Assignment) error
	// Transport, if set, lets the servers confirm to each other that a copy in a missing store may be replaced. A
	// frontend with a [Feed] gives its transport to that instead.
	Transport *transport.Transport
	// NewService returns the service of a new copy. It must not block, or call the controller except for Trust.
	NewService func(*Copy) Service

	// Simulations set these; see [replica.Options] for the first two.
	LogBytes      int64
	CheckInterval time.Duration
	Mistakes      invariant.Mistakes
}

// The mistakes that a simulation can plant.
const (
	// FoundsAgain lets a server turn a plain stream into a group that may have run before.
	FoundsAgain invariant.Mistake = "founds a group again"
	// FoundsWithoutData makes a server without data one of the founders of a group that may have run before.
	FoundsWithoutData invariant.Mistake = "is a founder again"
	// AdoptsDeleted makes a server treat every stray as a stream that the cluster has never had.
	AdoptsDeleted invariant.Mistake = "adopts a deleted stream"
	// HealthyAsLearner makes a server healthy before it votes.
	HealthyAsLearner invariant.Mistake = "is healthy as a learner"
	// DeletesLeaving makes a leaving server delete its copy before the change has converged.
	DeletesLeaving invariant.Mistake = "deletes a leaving copy"
	// MovesOutOfTurn makes a server move its replica to another store without waiting for the others.
	MovesOutOfTurn invariant.Mistake = "moves out of turn"
	// KeepsOldCopy makes a server forget the copy in the store that its replica has left.
	KeepsOldCopy invariant.Mistake = "keeps the old copy"
)

// Controller owns one frontend's copies on one server. It is safe for concurrent use.
type Controller struct {
	options Options
	server  string
	log     *slog.Logger

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup // added to only under mu, and before cancel

	trust   atomic.Uint32 // a Trust
	removed atomic.Bool
	shared  sharedStores
	network atomic.Pointer[transport.Transport] // see Foreign; nil without one

	mu     sync.Mutex
	copies map[meta.ID]*Copy
	// byAccount indexes copies.
	byAccount map[string]map[meta.ID]*Copy
	strays    map[meta.ID]*Stray
	// unusedLogs has the stores that may hold a stream's Raft log without a replica; see unused.go.
	unusedLogs map[meta.ID][]string
}

// New returns a controller for the streams that the engine has now. They are strays until they are assigned. The
// controller stops acting when ctx ends, but must still be closed.
func New(ctx context.Context, o Options) *Controller {
	c := &Controller{
		options: o, server: o.Node.Server(), log: cmp.Or(o.Log, slog.New(slog.DiscardHandler)),
		copies: make(map[meta.ID]*Copy), strays: make(map[meta.ID]*Stray), unusedLogs: make(map[meta.ID][]string),
		byAccount: make(map[string]map[meta.ID]*Copy),
	}
	c.ctx, c.cancel = context.WithCancel(ctx)
	c.findStrays()
	c.findUnusedLogs()
	c.spawn(c.retry)
	if o.Transport != nil {
		o.Transport.Handle(survivorMethod, c.answerAsSurvivor)
	}
	return c
}

// spawn runs a task that Close waits for. It does nothing once the controller has stopped.
func (c *Controller) spawn(task func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() == nil {
		c.tasks.Go(task)
	}
}

// retry wakes the copies that wait for something that sends no notice.
func (c *Controller) retry() {
	ticker := time.NewTicker(retryInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-c.ctx.Done():
			return
		}
		for _, local := range c.Copies() {
			if local.Err() != nil || local.Assignment().Change != nil || local.LeaderName() == "" ||
				local.move.busy.Load() {
				local.Wake()
			}
		}
	}
}

// Assign passes on a new revision of an assignment. It returns the stream's copy, or nil if this server has no part in
// the stream.
func (c *Controller) Assign(a *meta.Assignment) *Copy { return c.assign(a, c.Trust() == Confirmed) }

// AssignNew is Assign for a stream that was created after this server's start, and so had no group before that.
func (c *Controller) AssignNew(a *meta.Assignment) *Copy { return c.assign(a, true) }

func (c *Controller) assign(a *meta.Assignment, fresh bool) *Copy {
	c.mu.Lock()
	local := c.assignLocked(a, fresh)
	c.mu.Unlock()
	if local != nil {
		local.Wake()
	}
	return local
}

func (c *Controller) assignLocked(a *meta.Assignment, fresh bool) *Copy {
	local := c.copies[a.ID]
	if local == nil && a.Role(c.server) == meta.Unrelated {
		return nil
	}
	if local == nil {
		local = newCopy(c, a, c.strays[a.ID])
		isNewStream := fresh && c.strays[a.ID] == nil && a.Change == nil && !a.Restarting
		if isNewStream {
			age := max(time.Since(a.Created), 0) // a server that learns of it late may have messages to catch up on
			local.graceEnd.Store(new(time.Now().Add(startGrace - age)))
		}
		c.addLocked(a, local)
		delete(c.strays, a.ID)
	}
	if !fresh && c.replicated(a) {
		local.noteGroup(a.Lineage)
	}
	local.assignment.Store(a)
	return local
}

func (c *Controller) replicated(a *meta.Assignment) bool {
	return c.options.AlwaysReplicated || a.Replicated()
}

// forget drops a copy, unless its assignment has changed again. If it has data, that becomes the given stray.
func (c *Controller) forget(local *Copy, a *meta.Assignment, stray *Stray) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if local.Assignment() != a || c.copies[a.ID] != local {
		return
	}
	c.removeLocked(a.ID, local.account)
	if stray != nil {
		c.strays[a.ID] = stray
	}
}

// Trust returns how far the assignments are relied on.
func (c *Controller) Trust() Trust { return Trust(c.trust.Load()) }

// SetTrust says how far the assignments can be relied on. Before it confirms them, the caller assigns the current
// revision of each.
func (c *Controller) SetTrust(t Trust) {
	before := c.trust.Swap(uint32(t))
	if before != uint32(t) {
		c.wakeAll()
	}
}

// Remove closes all copies for good, because the server was removed from the cluster.
func (c *Controller) Remove() {
	before := c.removed.Swap(true)
	if !before {
		c.wakeAll()
	}
}

func (c *Controller) wakeAll() {
	for _, local := range c.Copies() {
		local.Wake()
	}
}

// Copy returns this server's copy of a stream, or nil.
func (c *Controller) Copy(id meta.ID) *Copy {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.copies[id]
}

// Copies returns all copies, in no particular order.
func (c *Controller) Copies() []*Copy {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.copies))
}

// CopiesOf is Copies for the streams of one account, or of all for the empty name.
func (c *Controller) CopiesOf(account string) []*Copy {
	if account == "" {
		return c.Copies()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.byAccount[account]))
}

func (c *Controller) addLocked(a *meta.Assignment, local *Copy) {
	local.account = a.Account
	c.copies[a.ID] = local
	if c.byAccount[a.Account] == nil {
		c.byAccount[a.Account] = make(map[meta.ID]*Copy)
	}
	c.byAccount[a.Account][a.ID] = local
}

func (c *Controller) removeLocked(id meta.ID, account string) {
	delete(c.copies, id)
	delete(c.byAccount[account], id)
	if len(c.byAccount[account]) == 0 {
		delete(c.byAccount, account)
	}
}

// Close stops all copies. Their data stays.
func (c *Controller) Close(ctx context.Context) {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.tasks.Wait()
	var closing sync.WaitGroup
	for _, local := range c.Copies() {
		closing.Go(func() {
			local.endSharedAttempt(ctx)
			local.close(ctx)
		})
	}
	closing.Wait()
}
