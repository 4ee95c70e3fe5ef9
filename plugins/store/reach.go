package store

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

const (
	// silenceLimit is how long a shared store may leave its owner without an answer. It then counts as unreachable, so
	// that another server can try it long before the driver's own timeouts end.
	silenceLimit = 4 * time.Second
	// probeInterval is the time between two reads from a shared store whose driver does not watch it.
	probeInterval = time.Second
)

// silenceReporter is a driver's store that keeps testing its way to the data.
type silenceReporter interface {
	// Silence returns how long these tests have had no answer. It does not block.
	Silence() time.Duration
}

// watchReach makes Status report a store that does not answer.
func (s *Store) watchReach() {
	reporter, watchesItself := s.inner.(silenceReporter)
	if !watchesItself {
		p := &prober{store: s}
		s.drainers.Go(func() { p.run(s.ctx) })
		reporter = p
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reach = reporter
}

// prober is the silenceReporter for a plugin, which may itself be down.
type prober struct {
	store      *Store
	unanswered atomic.Pointer[time.Time] // when the first read began that has not succeeded; nil if there is none
}

func (p *prober) run(ctx context.Context) {
	s := p.store
	for wait.Sleep(ctx, probeInterval) {
		p.unanswered.CompareAndSwap(nil, new(time.Now()))
		// The range is empty, so a driver that tests its way to the data anyway can answer without a query.
		if _, err := s.inner.Documents(ctx, dataIDKey, dataIDKey, 1); err == nil {
			p.unanswered.Store(nil)
		}
	}
}

func (p *prober) Silence() time.Duration {
	since := p.unanswered.Load()
	if since == nil {
		return 0
	}
	return time.Since(*since)
}
