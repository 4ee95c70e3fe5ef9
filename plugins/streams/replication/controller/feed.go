package controller

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

const (
	// hubWait is how long an observer waits for the meta leader after a start.
	hubWait = 3 * time.Second
	// requestTimeout bounds one request to the meta leader.
	requestTimeout = 10 * time.Second
)

// ErrUnfinished is the result of a [Describer] for a stream that was being restored when the server stopped.
var ErrUnfinished = errors.New("the stream is unfinished")

// Describer returns the specification of a stream that is about to join the cluster. After [ErrUnfinished] the stream
// is deleted, and after another error it stays offline.
type Describer func(*engine.Stream) (meta.Spec, error)

// Feed passes the meta group's assignments to a controller, and settles its strays. It is safe for concurrent use.
type Feed struct {
	// Prepare, if set before Start, is called when the meta group's replica is up to date, before streams are served.
	// After an error it is called again.
	Prepare func(context.Context) error
	// Foreign, if set before Start, lets the replicas of another cluster be adopted.
	Foreign *Foreign

	controller *Controller
	meta       *meta.Cluster
	describe   Describer
	wake       chan struct{}
	stop       []func()

	settled atomic.Bool // each stray has been looked at

	// Only run uses these.
	restored   map[meta.ID]bool // the strays that a backup has brought before this start
	withheld   map[meta.ID]bool // the streams whose replica must not overwrite a stray
	marked     map[meta.ID]bool // see markIfListed
	loggedWait bool

	mu         wait.Mutex // held from reading the meta group's state until the controller has it
	generation uint64     // of the meta group, when the assignments were last read
	// restarts has the assignments for which this server must call meta.Cluster.SettleRestart.
	restarts map[meta.ID]*meta.Assignment
}

// NewFeed returns the feed of a controller, whose catalog must be the same meta group.
func NewFeed(c *Controller, m *meta.Cluster, describe Describer) *Feed {
	return &Feed{
		controller: c, meta: m, describe: describe, wake: make(chan struct{}, 1), generation: m.Generation(),
		restored: make(map[meta.ID]bool), withheld: make(map[meta.ID]bool), marked: make(map[meta.ID]bool),
		restarts: make(map[meta.ID]*meta.Assignment),
	}
}

// Start begins to pass assignments on. Close the feed before the controller.
func (f *Feed) Start() {
	if f.Foreign != nil {
		f.startForeign()
	}
	f.stop = append(f.stop, f.meta.Watch(f.changed), f.meta.Observe(f.poke))
	f.controller.spawn(f.run)
}

// Close stops passing assignments on.
func (f *Feed) Close() {
	for _, stop := range f.stop {
		stop()
	}
	f.meta.ForgetFounding()
}

func (f *Feed) poke() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

func (f *Feed) changed(a *meta.Assignment) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.assignLocked(a)
}

// assignLocked passes on the latest revision of an assignment, which may be newer than the given one.
func (f *Feed) assignLocked(known *meta.Assignment) {
	latest := f.meta.Get(known.ID)
	if latest == nil {
		latest = &meta.Assignment{Spec: known.Spec, ID: known.ID, Deleted: true, SharedStore: known.SharedStore}
	}
	wasOnDisk := latest.Deleted && !latest.Memory
	if f.Foreign != nil && wasOnDisk && f.meta.Disowns(known.ID) { // a rescue may only have lost its assignment
		f.noteDeletion(known.ID)
	}
	f.checkGenerationLocked()
	if f.meta.WitnessedFounding() {
		f.controller.AssignNew(latest)
	} else {
		f.controller.Assign(latest)
	}
	f.noteRestartLocked(latest)
}

// checkGenerationLocked withdraws the confirmation after a rescue of the meta group. The rescue may have brought back
// an assignment whose group has long been founded.
func (f *Feed) checkGenerationLocked() {
	generation := f.meta.Generation()
	if generation != f.generation && f.controller.Trust() == Confirmed {
		f.controller.SetTrust(Unconfirmed)
	}
	f.generation = generation
}

func (f *Feed) run() {
	c := f.controller
	ticker := time.NewTicker(retryInterval)
	defer ticker.Stop()
	for started := time.Now(); ; {
		f.advance(time.Since(started))
		select {
		case <-ticker.C:
		case <-f.wake:
		case <-c.ctx.Done():
			return
		}
	}
}

func (f *Feed) advance(uptime time.Duration) {
	if f.meta.Removed() {
		f.controller.Remove()
		return
	}
	confirmed := f.meta.Current() && f.confirm()
	if confirmed {
		f.settleStrays()
		f.settleUnserved()
		f.settleUnusedLogs()
		f.resumeWithheld()
		f.logAwaitedCopies(uptime)
		f.settleRestarts()
	} else if uptime >= hubWait {
		f.serveWithoutHub()
	}
}

// confirm makes sure that the controller has every change from before the start, and reports whether it does.
func (f *Feed) confirm() bool {
	c := f.controller
	f.mu.Lock()
	f.checkGenerationLocked()
	generation := f.generation
	f.mu.Unlock()
	if c.Trust() == Confirmed {
		return true
	}
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	if err := f.meta.Barrier(ctx); err != nil {
		return false
	}
	if f.Prepare != nil && f.Prepare(c.ctx) != nil {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, local := range c.Copies() {
		f.assignLocked(local.Assignment())
	}
	for _, a := range f.meta.All() {
		f.assignLocked(a)
	}
	f.checkGenerationLocked()
	if f.generation != generation {
		return false
	}
	c.SetTrust(Confirmed)
	return true
}

// serveWithoutHub lets an observer that cannot reach the meta leader serve its streams by their last known assignments,
// as it would have if it had kept running.
func (f *Feed) serveWithoutHub() {
	c := f.controller
	if c.Trust() == Unknown && f.meta.ObserverHasState() {
		c.log.Warn("The hub's JetStream cluster is not reachable; serving the streams that this server last had")
		c.SetTrust(Unconfirmed)
	}
}

// settleUnusedLogs deletes the unused Raft logs of the streams that the cluster has disowned.
func (f *Feed) settleUnusedLogs() {
	c := f.controller
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, id := range c.withUnusedLogs() {
		if c.Copy(id) == nil && f.meta.Disowns(id) {
			c.Discard(id, f.meta.Get(id))
		}
	}
}

// Adopt has a stream assigned to this server that it has just restored. After [meta.ErrUnknown] the stream must stay,
// and the feed offers it again. After another error it belongs to the caller.
func (f *Feed) Adopt(ctx context.Context, spec meta.Spec, plain *engine.Stream) (*meta.Assignment, error) {
	c := f.controller
	s := &Stray{ID: plain.ID(), Name: plain.Name(), Stream: plain, SharedStore: c.shared.holding(plain), claimed: true}
	c.addStray(s)
	a, err := f.meta.AdoptShared(ctx, spec, s.ID, plain.Created(), s.SharedStore)
	if errors.Is(err, meta.ErrUnknown) {
		c.unclaim(s, nil)
	} else if err != nil {
		c.dropStray(s.ID)
	}
	return a, err
}
