package wasm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
)

// plugin is a guest with its manifest and its open drivers.
type plugin struct {
	*guest
	manifest artefact.Manifest
	failures atomic.Uint64          // instances that were discarded
	outage   atomic.Pointer[outage] // nil unless the last call ended an instance

	loading sync.Mutex  // guards program and unload; taken before mu
	program *program    // shared by all open drivers; nil when unloaded
	unload  *time.Timer // unloads the program

	mu     sync.Mutex // guards all below
	opened map[*opened]struct{}
	since  time.Time // when the first of them was opened, or the last was closed
}

// outage records the start and the first error of a series of failed calls.
type outage struct {
	since  time.Time
	reason error
}

// failed records that a call has ended an instance.
func (p *plugin) failed(err error) {
	p.failures.Add(1)
	p.outage.CompareAndSwap(nil, &outage{time.Now(), redact.Summarized(err)}) // monitoring shows it
}

// succeeded records a successful call. It writes to memory only after a failure.
func (p *plugin) succeeded() {
	if p.outage.Load() != nil {
		p.outage.Store(nil)
	}
}

// describe runs a guest to get its manifest.
func (p *plugin) describe(ctx context.Context) (m artefact.Manifest, err error) {
	o, err := p.openWith(ctx, unopened{})
	if err != nil {
		return m, err
	}
	defer o.close()
	i, err := o.program.start(o.hostState)
	if err != nil {
		return m, err
	}
	defer i.close()
	var r frame.Reply
	if err = i.call(ctx, &frame.Question{Call: frame.Describe}, &r, startFuel); err != nil {
		return m, err
	}
	if r.Manifest == nil && r.Failure != nil {
		return m, fmt.Errorf("%w: it has no manifest, and Describe fails: %w", artefact.ErrNoManifest, r.Failure)
	}
	if r.Manifest == nil {
		return m, fmt.Errorf("%w: it has no manifest and does not return one from Describe", artefact.ErrNoManifest)
	}
	return m, json.Unmarshal(r.Manifest, &m)
}

// unopened is the host of a guest that only describes itself.
type unopened struct{}

func (unopened) Log() *slog.Logger                                 { return slog.New(slog.DiscardHandler) }
func (unopened) Now() time.Time                                    { return time.Now() }
func (unopened) Announce(host.Change) error                        { return host.ErrNotGranted }
func (unopened) Server() (host.Server, error)                      { return host.Server{}, host.ErrNotGranted }
func (unopened) Ask(context.Context, host.Request) ([]byte, error) { return nil, host.ErrNotGranted }
func (unopened) Sign([]byte) ([]byte, error)                       { return nil, host.ErrNotGranted }
func (unopened) Seal([]byte, string) ([]byte, error)               { return nil, host.ErrNotGranted }
func (unopened) Unseal([]byte, string) ([]byte, error)             { return nil, host.ErrNotGranted }

// opened is a guest that was opened with settings.
type opened struct {
	plugin    *plugin
	program   *program
	hostState *hostState
	settings  []byte
	lease     *budget.Lease // for the source and the snapshot of a script
	snapshot  *snapshot     // of an opened script whose instances are copies; otherwise nil

	// storeContext is passed to a store when it is opened. Its applier's lock guards it.
	storeContext frame.StoreContext
	// storeMemory is the memory size of a store's single instance, or 0 if there is none.
	storeMemory atomic.Uint64

	mu    sync.Mutex         // guards pools
	pools map[*pool]struct{} // every pool of this driver
}

// unloadDelay is how long an unused program stays loaded. It may be reopened at once, and loading a large one is slow.
const unloadDelay = time.Second

// open compiles the guest and encodes its settings.
func (p *plugin) open(
	ctx context.Context, contract frame.Contract, settings *option.Settings, h host.Host,
) (*opened, error) {
	encoded := option.WriteJSON(withDeclaredNames(settings.Written(), settings.Table())).Text
	if !utf8.Valid(encoded) {
		return nil, errors.New("a setting is not valid UTF-8; save the configuration as UTF-8")
	}
	o, err := p.openWith(ctx, h)
	if err != nil {
		return nil, err
	}
	o.hostState.contract = contract
	o.settings = encoded
	o.hostState.secrets = settings.Redactor()
	return o, nil
}

// openWith compiles the guest unless it has a program, and keeps that loaded until the result is closed.
func (p *plugin) openWith(ctx context.Context, h host.Host) (*opened, error) {
	s, err := newHostState(h, p.grants)
	if err != nil {
		return nil, err
	}
	s.payer = budget.From[budget.Payer](ctx)
	s.stateLease = s.payer.Account.NewLease()
	o := &opened{plugin: p, hostState: s, lease: s.payer.NewLease(), pools: make(map[*pool]struct{})}
	p.loading.Lock()
	defer p.loading.Unlock()
	if p.unload != nil {
		p.unload.Stop()
	}
	if p.program == nil {
		p.program, err = p.compile(ctx)
		if err != nil {
			return nil, errors.Join(err, s.close())
		}
	}
	o.program = p.program
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.opened) == 0 {
		p.since = time.Now()
	}
	p.opened[o] = struct{}{}
	return o, nil
}

// newPool makes a pool of at most limit instances, each opened with the settings.
func (o *opened) newPool(limit int) *pool { return o.newPoolOf(o.program, limit) }

// newPoolOf is newPool for any program of the guest.
func (o *opened) newPoolOf(p *program, limit int) *pool {
	q := newPool(limit, func() (*instance, error) {
		if o.snapshot != nil {
			return o.snapshot.restore(p, o.hostState)
		}
		if p.script != nil {
			return o.openScript(context.Background())
		}
		i, _, err := o.startProgram(p)
		return i, err
	})
	q.offer = o.hostState.instanceBudget().NewIdle(q.reclaim)
	if o.plugin.keepsStateInInstances() {
		q.minIdle = 1
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.pools[q] = struct{}{}
	return q
}

// closePool closes one of the driver's pools.
func (o *opened) closePool(q *pool) {
	q.close()
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.pools, q)
}

// keepsStateInInstances reports whether closing the last instance would lose more than caches, which is all that a
// script's variables may hold.
func (p *plugin) keepsStateInInstances() bool {
	described := p.manifest.Transform
	return p.script == nil && described != nil && described.State == transform.Stateful
}

// start creates an instance and opens it with the settings. The reply is valid until the instance runs again.
func (o *opened) start() (*instance, *frame.Reply, error) { return o.startProgram(o.program) }

func (o *opened) startProgram(p *program) (*instance, *frame.Reply, error) {
	i, err := p.start(o.hostState)
	if err != nil {
		return nil, nil, err
	}
	r := new(frame.Reply)
	q := frame.Question{
		Call: frame.Open, Now: o.hostState.host.Now(), Contract: o.hostState.contract, Settings: o.settings,
		Context: o.storeContext,
	}
	if err = i.call(context.Background(), &q, r, startFuel); err == nil {
		err = r.Failure
	}
	if err != nil {
		i.close()
		return nil, nil, err
	}
	return i, r, nil
}

// close closes all instances. None may be in use.
func (o *opened) close() error {
	o.mu.Lock()
	for q := range o.pools {
		q.close()
	}
	o.mu.Unlock() // status takes this lock while it holds the plugin's
	o.lease.Release()
	o.snapshot = nil // an idle connection may refer to a closed transform for long
	o.hostState.dropState()
	o.plugin.forget(o)
	return o.hostState.close()
}

// forget removes o, and unloads the program if nothing else is open.
func (p *plugin) forget(o *opened) {
	p.loading.Lock()
	defer p.loading.Unlock()
	switch last := p.last(o); {
	case last && p.digest != "" && o.settings != nil: // a deployed version is not opened again, and its tenant pays
		p.endLocked()
	case last:
		p.unload = time.AfterFunc(unloadDelay, p.end)
	}
}

// end unloads the program, unless a driver was opened in the meantime.
func (p *plugin) end() {
	p.loading.Lock()
	defer p.loading.Unlock()
	p.endLocked()
}

func (p *plugin) endLocked() {
	p.mu.Lock()
	used := len(p.opened) > 0
	p.mu.Unlock()
	if !used && p.program != nil {
		p.program.close(context.Background()) // cannot fail once all instances are closed
		p.program = nil
	}
}

// last removes o from the open drivers, and reports whether none is left.
func (p *plugin) last(o *opened) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.opened, o)
	if len(p.opened) > 0 {
		return false
	}
	p.since = time.Now()
	return true
}

// status returns the plugin's status for monitoring.
func (p *plugin) status() artefact.Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := artefact.Status{Since: p.since, Restarts: p.failures.Load(), Figures: p.figures.all()}
	for o := range p.opened {
		s.State = artefact.Running
		s.StateUsage = max(s.StateUsage, o.hostState.stateUsage())
		instances, memory := o.size()
		s.Instances, s.Memory = s.Instances+instances, s.Memory+memory
	}
	if t := p.outage.Load(); t != nil && s.State == artefact.Running {
		s.State = artefact.Failing
		s.Since = t.since
		s.Reason = t.reason
	}
	return s
}

// size returns the number of instances, and the memory of the idle ones.
func (o *opened) size() (instances int, memory uint64) {
	memory = o.storeMemory.Load()
	if memory > 0 {
		instances++
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for q := range o.pools {
		live, bytes := q.size()
		instances, memory = instances+live, memory+bytes
	}
	return instances, memory
}
