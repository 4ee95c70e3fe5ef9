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
)

// plugin is a guest with what it says of itself, and all that was opened of it.
type plugin struct {
	*guest
	manifest artefact.Manifest
	failures atomic.Uint64           // instances that were thrown away
	trouble  atomic.Pointer[trouble] // nil unless the last call ended an instance

	loading sync.Mutex  // guards program and ending; taken before mu
	program *program    // shared by all that is open, nil when nothing was for a while
	ending  *time.Timer // ends the program

	mu     sync.Mutex // guards all below
	opened map[*opened]struct{}
	since  time.Time // when the first of them was opened, or the last was closed
}

// trouble is since when no call was answered, and why the first was not.
type trouble struct {
	since  time.Time
	reason error
}

// failed notes that a call has ended an instance.
func (p *plugin) failed(err error) {
	p.failures.Add(1)
	p.trouble.CompareAndSwap(nil, &trouble{time.Now(), redact.Summarized(err)}) // monitoring shows it
}

// answered notes that a call went well. It writes nothing while all do.
func (p *plugin) answered() {
	if p.trouble.Load() != nil {
		p.trouble.Store(nil)
	}
}

// describe runs a guest to ask what it is.
func (p *plugin) describe(ctx context.Context) (m artefact.Manifest, err error) {
	o, err := p.openWith(ctx, unopened{})
	if err != nil {
		return m, err
	}
	defer o.close()
	i, err := o.program.start(o.seat)
	if err != nil {
		return m, err
	}
	defer i.close()
	var r frame.Reply
	if err = i.call(ctx, &frame.Question{Call: frame.Describe}, &r, startFuel); err != nil {
		return m, err
	}
	if r.Manifest == nil {
		return m, fmt.Errorf("%w: it has no manifest and does not return one from Describe", artefact.ErrNoManifest)
	}
	return m, json.Unmarshal(r.Manifest, &m)
}

// unopened is the host of a guest that only says what it is.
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
	plugin   *plugin
	program  *program
	seat     *seat
	settings []byte
	lease    *budget.Lease // for the source and the snapshot of a script
	snapshot *snapshot     // of an opened script whose instances are copies; otherwise nil

	// alone is how much memory the one instance of a store has, 0 when there is none.
	alone atomic.Uint64

	mu    sync.Mutex // guards pools
	pools []*pool    // all that there are
}

// afterlife is how long a program is kept of which nothing is open any more: it may be opened again at once, and to read a large one takes long.
const afterlife = time.Second

// open compiles the guest, and finds out whether it takes its settings.
func (p *plugin) open(ctx context.Context, contract frame.Contract, settings *option.Settings, h host.Host) (*opened, error) {
	encoded := option.WriteJSON(withDeclaredNames(settings.Written(), settings.Table())).Text
	if !utf8.Valid(encoded) {
		return nil, errors.New("a setting is not valid UTF-8; save the configuration as UTF-8")
	}
	o, err := p.openWith(ctx, h)
	if err != nil {
		return nil, err
	}
	o.seat.contract = contract
	o.settings = encoded
	o.seat.secrets = settings.Redactor()
	return o, nil
}

// openWith compiles the guest unless it has a program, and keeps that until the result is closed.
func (p *plugin) openWith(ctx context.Context, h host.Host) (*opened, error) {
	s, err := newSeat(h, p.grants)
	if err != nil {
		return nil, err
	}
	s.payer = budget.From[budget.Payer](ctx)
	s.stateLease = s.payer.Account.NewLease()
	o := &opened{plugin: p, seat: s, lease: s.payer.NewLease()}
	p.loading.Lock()
	defer p.loading.Unlock()
	if p.ending != nil {
		p.ending.Stop()
	}
	if p.program == nil {
		if p.program, err = p.compile(ctx); err != nil {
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

// newPool makes a pool of at most that many instances, which have their settings.
func (o *opened) newPool(most int) *pool { return o.newPoolOf(o.program, most) }

// newPoolOf is newPool for any program of the guest.
func (o *opened) newPoolOf(p *program, most int) *pool {
	q := newPool(most, func() (*instance, error) {
		if o.snapshot != nil {
			return o.snapshot.restore(p, o.seat)
		}
		if p.script != nil {
			return o.openScript(context.Background())
		}
		i, _, err := o.startProgram(p)
		return i, err
	})
	o.mu.Lock()
	defer o.mu.Unlock()
	o.pools = append(o.pools, q)
	return q
}

// start makes an instance that has its settings. The reply is what it said to them, valid until the instance runs again.
func (o *opened) start() (*instance, *frame.Reply, error) { return o.startProgram(o.program) }

func (o *opened) startProgram(p *program) (*instance, *frame.Reply, error) {
	i, err := p.start(o.seat)
	if err != nil {
		return nil, nil, err
	}
	r := new(frame.Reply)
	q := frame.Question{Call: frame.Open, Now: o.seat.host.Now(), Contract: o.seat.contract, Settings: o.settings}
	if err = i.call(context.Background(), &q, r, startFuel); err == nil {
		err = r.Failure
	}
	if err != nil {
		i.close()
		return nil, nil, err
	}
	return i, r, nil
}

// close ends all instances. None is in use any more.
func (o *opened) close() error {
	o.mu.Lock()
	for _, q := range o.pools {
		q.close()
	}
	o.mu.Unlock() // status takes this lock while it holds the plugin's
	o.lease.Release()
	o.snapshot = nil // an idle connection may refer to a closed transform for long
	o.seat.dropState()
	o.plugin.forget(o)
	return o.seat.close()
}

// forget has the program end when nothing is open any more.
func (p *plugin) forget(o *opened) {
	p.loading.Lock()
	defer p.loading.Unlock()
	switch last := p.last(o); {
	case last && p.digest != "" && o.settings != nil: // a deployed version is not opened again, and its tenant pays
		p.endLocked()
	case last:
		p.ending = time.AfterFunc(afterlife, p.end)
	}
}

// end ends the program, unless something was opened in the meantime.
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
		p.program.close(context.Background()) // all instances are closed, and nothing else could fail
		p.program = nil
	}
}

// last takes o out of what is open, and reports whether nothing is left.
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

// status tells how the plugin is.
func (p *plugin) status() artefact.Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := artefact.Status{Since: p.since, Restarts: p.failures.Load(), Figures: p.figures.all()}
	for o := range p.opened {
		s.State = artefact.Running
		instances, memory := o.size()
		s.Instances, s.Memory = s.Instances+instances, s.Memory+memory
	}
	if t := p.trouble.Load(); t != nil && s.State == artefact.Running {
		s.State, s.Since, s.Reason = artefact.Failing, t.since, t.reason
	}
	return s
}

// size is how many instances there are, and how much memory the idle ones have.
func (o *opened) size() (instances int, memory uint64) {
	if memory = o.alone.Load(); memory > 0 {
		instances++
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, q := range o.pools {
		live, bytes := q.size()
		instances, memory = instances+live, memory+bytes
	}
	return instances, memory
}
