package host

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/artefact"
)

const (
	// probeInterval is the pause between the probes of a link.
	probeInterval = 10 * time.Second
	// probeTimeout outlasts the drivers' own limits for connecting, whose errors say more.
	probeTimeout = 15 * time.Second
)

// prober is a compiled-in authenticator that can reach its backend without a login or another side effect.
type prober interface {
	// Probe reaches the backend of logins, or that of decisions on subjects. Its error is marked with
	// [outage.Unreachable] if those would fail too.
	Probe(ctx context.Context, authorizing bool) error
}

// probes follows the outages of a link while no client does.
type probes struct {
	due     chan struct{} // has an element if a failure has not been followed by a probe
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func (g *generation) startProbes() *probes {
	ctx, cancel := context.WithCancel(context.Background())
	p := &probes{due: make(chan struct{}, 1), cancel: cancel}
	driver, isProber := g.authenticator.(prober)
	if !isProber {
		return p
	}
	p.running.Go(func() {
		c := g.environment.Clock
		for p.await(ctx) {
			if o, failing := g.health.outage(g.environment.Now()); failing {
				p.follow(g.health.probe(ctx, driver, o, g.environment.Now))
			}
			if o, failing := g.questionHealth.outage(g.environment.Now()); failing {
				p.follow(g.questionHealth.probe(ctx, driver, o, g.environment.Now))
			}
			sleepUntil(ctx, c, c.Now().Add(probeInterval))
		}
	})
	return p
}

// follow asks for a probe if a login, a question or the last probe has failed.
func (p *probes) follow(failure error) {
	if failure == nil {
		return
	}
	select {
	case p.due <- struct{}{}:
	default: // one is due already
	}
}

// await returns true when a probe is due, or false when ctx ends.
func (p *probes) await(ctx context.Context) bool {
	select {
	case <-p.due:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// stop waits for a probe in progress.
func (p *probes) stop() {
	p.cancel()
	p.running.Wait()
}

// probe tries the backend of an outage, and records the result. It returns an error if that is still unreachable. A
// success counts only if the latest failure was one to reach it. One that has answered with errors may do so still.
func (h *failureRecord) probe(ctx context.Context, driver prober, o Outage, now func() time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	began := now()
	err := driver.Probe(ctx, o.Authorizing)
	h.mu.Lock()
	defer h.mu.Unlock()
	f := &h.failures
	switch {
	case f.cause == nil || f.first.After(began): // a verdict has ended the outage meanwhile
	case outage.IsUnreachable(err):
		f.extend(err, now())
	case err == nil && outage.IsUnreachable(f.cause) && !f.last.After(began):
		f.reached = true
	}
	if !outage.IsUnreachable(err) { // a backend that refuses the server's own login may lock that after further ones
		return nil
	}
	return err
}

// errPluginDown is the recorded cause of a failure while the link's plugin is down.
var errPluginDown = errors.New("its plugin is down")

func (g *generation) isPluginDown() bool {
	if g.status == nil {
		return false
	}
	state := g.status().State
	return state == artefact.Restarting || state == artefact.Stopped
}

// withPluginState returns a result as the link's health records it.
func (g *generation) withPluginState(res result) result {
	if res.err != nil && !outage.IsInvalidVerdict(res.err) && g.isPluginDown() {
		res.err = errPluginDown
	}
	return res
}

// endPluginOutage forgets the failures if the latest one came from a plugin that was down.
func (h *failureRecord) endPluginOutage() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if errors.Is(h.failures.cause, errPluginDown) {
		h.failures = failureSeries{}
	}
}
