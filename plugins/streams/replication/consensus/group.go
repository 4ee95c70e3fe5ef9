package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
)

// Group is this server's replica of a Raft group. Its methods are safe for concurrent use.
type Group struct {
	// OpenGroup sets these, and they are never replaced.
	node     *Node
	id       GroupID
	hash     uint64 // spreads leaders and periodic work
	options  GroupOptions
	machine  Machine
	logger   *slog.Logger
	budget   *logBudget // shared by the groups of one store
	logBytes int64      // how much log to keep for a member that is down, if the budget allows

	// These are never replaced either, and are safe for concurrent use.
	ctx      context.Context // ends with Close
	cancel   context.CancelFunc
	tasks    sync.WaitGroup         // the supervisor, and everything that it or a request starts
	wake     chan struct{}          // starts a round of the supervisor
	commands chan func(*supervisor) // run on the supervisor's goroutine
	closed   chan struct{}          // closed when Close has finished

	closeErr error // written once, and read only after closed is closed

	// Any goroutine may read these, without a lock.
	disk      atomic.Pointer[disk]     // the log, vote and writer of the store epoch; never nil once registered
	loading   atomic.Pointer[disk]     // its successor, while that is read
	instance  atomic.Pointer[instance] // nil while the replica is stopped or restarting
	loaded    atomic.Bool              // OpenGroup has read the state
	needsTick atomic.Bool              // the supervisor wants to run at every tick
	lagging   atomic.Bool              // the supervisor wants to know when the replica becomes current
	stored    atomic.Uint64            // the last entry whose steps can be read from the store
	// Deferred batches of SubmitLocal: how many there were, and how many are known to be durable.
	deferred, synced atomic.Uint64
	readingUntil     atomic.Uint64 // up to this entry, a follower says that it serves reads

	// awaitedCandidates outlives an instance; see instance.awaitCandidate.
	awaitedCandidates atomic.Int32

	plan        atomic.Pointer[recovery.Plan] // of the last survey; nil while there is a leader
	scrubResult atomic.Pointer[scrubResult]   // nil until a scrub has ended
	ancestor    atomic.Pointer[ancestor]      // of the latest generation; nil if it is not known

	news      signal // the leader may have something to tell its followers
	reachable signal // a call that failed may succeed now
	progress  signal // stored has advanced

	// applying is held while the machine is called, except for Serve and CatchUp. It is taken before mu.
	applying wait.Mutex

	// mu guards the fields below.
	mu          sync.Mutex
	position    position                     // the entries that the machine's state includes
	proposer    *proposer                    // nil unless leading
	following   []step                       // the entry that is being applied, while Follow runs
	resigning   bool                         // leadership has ended, and the machine does not know yet
	stale       bool                         // the machine's memory may differ from the store
	removedAt   uint64                       // the index of a committed membership without this replica
	probation   *probation                   // nil once the replica is known to lack nothing that it has confirmed
	missing     confirmation                 // an entry that the log lacks, although the member has confirmed it
	wanted      []string                     // the servers that should hold the group; sorted, without duplicates
	observers   []string                     // the wanted servers that do not vote
	holders     []string                     // the servers that may hold a replica; sorted, without duplicates
	removed     map[string]recovery.Presence // the holders that have left the cluster
	superseded  uint64                       // a later generation that another server has reported
	reportedBy  string                       // that server
	err         error                        // why the replica has stopped or cannot resume; nil once it has resumed
	leaderSince time.Time                    // when the supervisor first saw the latest leader epoch
	leaderLost  time.Time                    // when it last saw a leader go, or else when the replica was opened
	started     bool                         // Start was called; never reset
	closing     bool                         // Close has begun, so no task is started; never reset
}

// OpenGroup loads or creates this server's replica of a group. The replica takes no part in the group, and calls no
// method of its machine, until Start.
func (n *Node) OpenGroup(ctx context.Context, o GroupOptions) (*Group, error) {
	if err := CheckLibrary(); err != nil {
		return nil, err
	}
	o.Name = cmp.Or(o.Name, o.ID.String())
	for i, m := range o.Bootstrap {
		if m.Server == "" || slices.ContainsFunc(o.Bootstrap[:i], func(e Member) bool { return e.Server == m.Server }) {
			return nil, fmt.Errorf("group %s: founding member %q is unnamed or listed twice", o.Name, m.Server)
		}
	}
	g := &Group{
		node: n, id: o.ID, hash: uint64(crc32.ChecksumIEEE(o.ID[:])), options: o, machine: o.Machine,
		logger: n.logger.With("group", o.Name), logBytes: cmp.Or(o.LogBytes, defaultLogBytes),
		wake: make(chan struct{}, 1), commands: make(chan func(*supervisor)), closed: make(chan struct{}),
		leaderLost: time.Now(),
	}
	g.position.noteOpened(o.SetAside) // for load, which stores it with a new replica
	g.ctx, g.cancel = context.WithCancel(context.Background())
	if err := n.register(g); err != nil {
		g.cancel()
		return nil, fmt.Errorf("group %s: %w", o.Name, err)
	}
	at, err := g.load(ctx, g.disk.Load(), o.Bootstrap)
	if err != nil {
		g.cancel()
		n.unregister(g)
		return nil, fmt.Errorf("group %s: %w", o.Name, err)
	}
	at.noteOpened(o.SetAside)
	d := g.disk.Load()
	g.mu.Lock()
	g.position = at
	g.probation = g.newProbation(d, &at)
	g.mu.Unlock()
	g.stored.Store(at.index)
	g.loaded.Store(true)
	return g, nil
}

func (n *Node) register(g *Group) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return ErrClosed
	}
	if n.groups[g.id] != nil {
		return errors.New("it is open already")
	}
	g.budget = n.budgets[g.options.StoreName]
	if g.budget == nil {
		g.budget = &logBudget{limit: n.storeLogBytes}
		n.budgets[g.options.StoreName] = g.budget
	}
	g.budget.groups.Add(1)
	g.disk.Store(g.newDisk(g.options.StoreEpoch))
	n.groups[g.id] = g
	delete(n.expected, g.id)
	return nil
}

func (n *Node) unregister(g *Group) {
	g.disk.Load().log.reset(&position{})
	g.budget.groups.Add(-1)
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.groups, g.id)
}

// Start makes the replica take part in the group. The machine must hold the state of the store by then, unless
// Status().CatchingUp is set or Resync was called. Call SetMembers and SetHolders first if they are known: a replica
// that was restored to an earlier membership learns from them whom else to ask. Further calls do nothing.
func (g *Group) Start() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.started && !g.closing {
		g.started = true
		g.stale = g.position.incomplete()
		g.tasks.Go((&supervisor{Group: g}).run)
	}
}

// ID returns the group's ID.
func (g *Group) ID() GroupID { return g.id }

// Name returns GroupOptions.Name.
func (g *Group) Name() string { return g.options.Name }

// SetMembers says which servers should hold the group. Call it on every replica. The leader closes the gap one change
// at a time: it adds a learner, promotes it when it is current, hands over leadership if need be, and removes the
// others. It also replaces members that have returned with a new incarnation. Without servers it changes nothing.
func (g *Group) SetMembers(servers []string) { g.SetMembership(servers, nil) }

// SetMembership is SetMembers for a group in which some of the servers are observers: learners that are never promoted.
func (g *Group) SetMembership(servers, observers []string) {
	g.mu.Lock()
	g.observers = slices.Clone(observers)
	g.wanted = slices.Compact(slices.Sorted(slices.Values(servers)))
	g.mu.Unlock()
	g.poke()
}

// Current reports whether the replica leads, or follows a leader closely with a whole copy.
func (g *Group) Current() bool {
	in := g.instance.Load()
	if in == nil || in.disk.writer.failure() != nil {
		return false
	}
	g.mu.Lock()
	leading, whole := g.proposer != nil, g.position.whole()
	g.mu.Unlock()
	return leading || whole && !in.outOfRoom() && in.followsClosely(g.stored.Load())
}

// WaitApplied waits until everything that the replica's log holds now is applied and can be read from the store. Give
// it a deadline: an entry at the end of the log may never be committed.
func (g *Group) WaitApplied(ctx context.Context) error {
	_, last, _ := g.disk.Load().log.extent()
	g.noteRead(last)
	for g.stored.Load() < last {
		advanced := g.progress.next()
		if g.stored.Load() >= last {
			break
		}
		select {
		case <-advanced:
		case <-ctx.Done():
			return ctx.Err()
		case <-g.ctx.Done():
			return ErrClosed
		}
	}
	return nil
}

// Close stops the replica. A leader resigns, and its followers elect another at once. The stored state stays.
func (g *Group) Close(ctx context.Context) error {
	g.mu.Lock()
	first := !g.closing
	g.closing = true
	g.mu.Unlock()
	if first {
		g.cancel()
		go func() {
			defer close(g.closed)
			g.tasks.Wait()
			if g.stopInstance() {
				g.announce()
			}
			g.resign(ctx)
			g.closeErr = g.disk.Load().writer.drain(ctx)
			g.node.unregister(g)
		}()
	}
	select {
	case <-g.closed:
		return g.closeErr
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Delete closes the replica, and removes its Raft log, vote and position. The machine's data stays.
func (g *Group) Delete(ctx context.Context) error { return g.remove(ctx, false) }

// Leave is Delete for a replica whose group lives on elsewhere. A small document stays, so that the replica ignores
// GroupOptions.Bootstrap if it is opened again.
func (g *Group) Leave(ctx context.Context) error { return g.remove(ctx, true) }

func (g *Group) remove(ctx context.Context, marker bool) error {
	if err := g.Close(ctx); err != nil {
		return err
	}
	d := g.disk.Load()
	if d.writer.failure() != nil {
		opening, err := g.options.Store.Reopen(ctx)
		if err != nil {
			return err
		}
		v := d.vote.get()
		d = g.newDisk(opening.Epoch)
		d.vote.set(v)
		g.disk.Store(d)
	}
	return d.remove(ctx, marker)
}

// spawn runs a task that Close waits for. It returns false if the group is closing.
func (g *Group) spawn(task func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.closing {
		g.tasks.Go(task)
	}
	return !g.closing
}

func (g *Group) currentPosition() position {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.position
}

// poke makes the supervisor inspect the group soon.
func (g *Group) poke() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

func (g *Group) tick(now uint64) {
	cmp.Or(g.loading.Load(), g.disk.Load()).writer.tick()
	if g.needsTick.Load() || (now+g.hash)%quietTicks == 0 {
		g.poke()
	}
}

func (g *Group) serverUp() {
	if in := g.instance.Load(); in != nil {
		in.nudge("")
	}
	g.poke()
}

func (g *Group) serverDown(server string) {
	if in := g.instance.Load(); in != nil {
		in.forgetLeader(server)
	}
	g.poke()
}
