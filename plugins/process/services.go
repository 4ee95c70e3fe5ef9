package process

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/internal/base/scratch"
	"github.com/trellismq/trellis/sdk/host"
)

// maxAskTime limits a transform's request that has no timeout of its own.
const maxAskTime = time.Minute

// effectsHost is a host that knows whether it grants a service that must not be called twice for one message.
type effectsHost interface{ GrantsEffects() bool }

func grantsEffects(h host.Host) bool {
	services, ok := h.(effectsHost)
	return ok && services.GrantsEffects()
}

// transformHost is the host of a transform in a plugin. The plugin's calls arrive apart from its batches, and name
// their account. They are made with the context of a batch of that account, and refused if the plugin has none.
type transformHost struct {
	host.Host

	mu       sync.Mutex           // guards inFlight
	inFlight map[string]*inFlight // by account
}

// inFlight is the batches of one account that a plugin is transforming, or that wait for their turn.
type inFlight struct {
	ctx     context.Context // of the first, which may have ended
	batches int
	// turn is held exclusively by a traced batch of a transform with counters. The plugin's calls do not say which
	// batch they belong to, and those of a trace must not count.
	turn  sync.RWMutex
	space *scratch.Space // of the batch that holds turn exclusively; otherwise nil
}

func newTransformHost(h host.Host) *transformHost {
	return &transformHost{Host: h, inFlight: make(map[string]*inFlight)}
}

// countingHost is a host that knows whether it grants counters.
type countingHost interface{ GrantsCounters() bool }

// begin admits calls in an account, until end.
func (h *transformHost) begin(ctx context.Context, name string) {
	batches := h.join(ctx, name)
	space := scratch.From(ctx)
	if services, ok := h.Host.(countingHost); space == nil || !ok || !services.GrantsCounters() {
		batches.turn.RLock()
		return
	}
	batches.turn.Lock()
	h.mu.Lock()
	defer h.mu.Unlock()
	batches.space = space
}

func (h *transformHost) join(ctx context.Context, name string) *inFlight {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.inFlight[name] == nil {
		h.inFlight[name] = &inFlight{ctx: ctx}
	}
	h.inFlight[name].batches++
	return h.inFlight[name]
}

func (h *transformHost) end(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	batches := h.inFlight[name]
	if batches.space == nil {
		batches.turn.RUnlock()
	} else {
		batches.space = nil
		batches.turn.Unlock()
	}
	batches.batches--
	if batches.batches == 0 {
		delete(h.inFlight, name)
	}
}

// batchContext returns a context with the values of a batch of the named account. It never ends.
func (h *transformHost) batchContext(name string) (context.Context, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	batches := h.inFlight[cmp.Or(name, account.Default)]
	if batches == nil {
		return nil, fmt.Errorf("%w: the plugin has no grant, or no batch of account %.100q", host.ErrNotGranted, name)
	}
	return scratch.With(context.WithoutCancel(batches.ctx), batches.space), nil
}

// Ask implements host.Speaker.
func (h *transformHost) Ask(ctx context.Context, r host.Request) ([]byte, error) {
	batch, err := h.batchContext(r.Account)
	if err != nil {
		return nil, err
	}
	batch, cancel := context.WithTimeout(batch, maxAskTime)
	defer cancel()
	stop := context.AfterFunc(ctx, cancel)
	defer stop()
	body, err := h.Host.Ask(batch, r)
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("request on %q: %w", r.Subject, ctx.Err())
	}
	return body, err
}

// services returns the host services of the session's driver, with the context for a call in an account.
func (s *session) services(name string) (context.Context, host.Services, error) {
	if h, ok := s.host.(*authHost); ok { // its counters belong to no account
		return s.stream.Context(), host.ServicesOf(h.Host), nil
	}
	h, ok := s.host.(*transformHost)
	if !ok {
		return nil, nil, host.ErrNotGranted
	}
	ctx, err := h.batchContext(name)
	return ctx, host.ServicesOf(h.Host), err
}
