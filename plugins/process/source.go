package process

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/plugins/host/pluginsettings"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
	"github.com/trellismq/trellis/sdk/storage/readonly"
)

// source is a loaded artefact. Each driver opened from it has its own process or stream.
type source struct {
	endpoint endpoint
	timing   timing
	log      *slog.Logger
	manifest artefact.Manifest // as it was loaded

	mu      sync.Mutex    // guards drivers
	drivers []*supervisor // the open ones, in order of opening
}

// load returns the drivers of a plugin with the given manifest.
func (p *source) load(m artefact.Manifest, sum artefact.Sum) *artefact.Plugin {
	p.manifest = m
	loaded := &artefact.Plugin{Manifest: m, Sum: sum, Status: p.status, Restart: p.restart, Grants: p.endpoint.grants()}
	if m.Auth != nil {
		loaded.Auth = &authDriver{p, *m.Auth}
	}
	if m.Transform != nil {
		loaded.Transform = &transformDriver{p, *m.Transform}
	}
	if m.Storage != nil {
		loaded.Storage = &storageDriver{p, *m.Storage}
		if m.Storage.Capabilities&storage.Persistent == 0 {
			loaded.Restart = func(context.Context) error { return errVolatile }
		}
	}
	return loaded
}

// secondStartTimeout is how long a reload waits for a new process while the current one is down, and is being restarted
// with the same settings anyway.
const secondStartTimeout = 3 * time.Second

// open opens a driver of the plugin.
func (p *source) open(
	ctx context.Context, contract string, settings *option.Settings, h host.Host,
) (*supervisor, error) {
	where, private := forDriver(p.endpoint, settings.Redactor())
	o := &opening{contract: contract, manifest: p.manifest, host: h, privacy: private, space: storage.SpaceFrom(ctx)}
	o.settings.Store(new(option.WriteJSON(settings.Written())))
	o.resets.log = p.log
	o.claim = claim.From(ctx)
	o.readOnly = readonly.Requested(ctx)
	o.probe = readonly.ProbeRequested(ctx)
	o.existing.Store(storage.ExistingRequired(ctx))
	if !utf8.Valid(o.settings.Load().Text) {
		return nil, errors.New("a setting is not valid UTF-8; save the configuration as UTF-8")
	}
	down := p.outageOf(ctx, o)
	if down != nil && pluginsettings.AreTrusted(ctx) {
		s := newSupervisor(where, o, p.timing, p.log)
		s.setState(artefact.Restarting, nil, down)
		s.startKeeping(nil)
		p.track(s)
		return s, nil
	}
	if _, isRemote := where.(*server); isRemote && down != nil {
		return nil, outage.Mark(fmt.Errorf("%s: %w", p.endpoint, down))
	}
	if down != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, secondStartTimeout, down)
		defer cancel()
	}
	s, err := supervise(ctx, where, o, p.timing, p.log)
	if err != nil && (down != nil || p.hasOutlivedProgram()) {
		err = outage.Mark(err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.endpoint, err)
	}
	p.track(s)
	return s, nil
}

// hasOutlivedProgram reports whether a process still runs although its program's file is gone or has changed.
func (p *source) hasOutlivedProgram() bool {
	started, isProgram := p.endpoint.(*program)
	if !isProgram || p.status().Instances == 0 {
		return false
	}
	sum, err := started.file.currentSum()
	return err != nil || sum != started.file.sum
}

// outageOf returns why the driver that is open with the same settings does not respond. It returns nil if it does, or
// if there is none. A failure to open a second one is then an outage, and a reload may go on with the first. For
// trusted settings, any open driver counts.
func (p *source) outageOf(ctx context.Context, o *opening) error {
	p.mu.Lock()
	drivers := slices.Clone(p.drivers)
	p.mu.Unlock()
	for _, s := range slices.Backward(drivers) {
		if pluginsettings.AreTrusted(ctx) || bytes.Equal(s.opening.settings.Load().Text, o.settings.Load().Text) {
			_, err := s.responding(ctx)
			return err
		}
	}
	return nil
}

// track lists a driver until it is closed.
func (p *source) track(s *supervisor) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.drivers = append(p.drivers, s)
	s.forget = func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.drivers = slices.DeleteFunc(p.drivers, func(other *supervisor) bool { return other == s })
	}
}

// status returns the plugin's status, in which the most recently opened driver takes precedence.
func (p *source) status() artefact.Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all artefact.Status
	for _, s := range p.drivers {
		one := s.currentStatus()
		if one.State == artefact.Running {
			one.Reason = s.opening.resets.problem()
		}
		one.Restarts += all.Restarts
		one.Instances += all.Instances
		one.Memory = all.Memory + resident(one.PID)
		all = one
	}
	if all.Instances > 1 {
		all.PID = 0
	}
	return all
}

// restart replaces the processes of all open drivers.
func (p *source) restart(ctx context.Context) error {
	p.mu.Lock()
	drivers := slices.Clone(p.drivers)
	p.mu.Unlock()
	for _, s := range drivers {
		if err := s.restart(ctx, nil); err != nil {
			return err
		}
	}
	return nil
}
