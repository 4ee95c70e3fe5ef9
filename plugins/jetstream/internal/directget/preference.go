package directget

import (
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/core/delivery"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// A leader is never behind, so it answers all gets that enter at its server. Those that enter at a follower stay
// spread, or a follower that lags would answer all of them. So do those of a leader whose reads are stalled.

// stallTime is how long the service goroutine may work on a batch of gets before it counts as stalled.
const stallTime = 50 * time.Millisecond

// activity is the state of the service goroutine.
type activity uint8

const (
	idle activity = iota
	working
	stalled
)

// preference decides whether a replica's service is preferred to the others of its queue group.
type preference struct {
	mu       sync.Mutex // guards the fields below
	leads    bool
	activity activity
	timer    clock.Timer // armed while a leader is working
}

// SetLeading says whether the replica leads its stream.
func (s *Service) SetLeading(leads bool) {
	p := &s.preference
	p.mu.Lock()
	defer p.mu.Unlock()
	p.leads = leads
	s.applyPreferenceLocked()
}

// noteWorking precedes each get on the service goroutine.
func (s *Service) noteWorking() {
	p := &s.preference
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leads && p.activity == idle {
		p.activity = working
		s.env.Wheel.Arm(&p.timer, stallTime, func(time.Time) { go s.noteStalled() })
	}
}

func (s *Service) noteStalled() {
	p := &s.preference
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.activity == working {
		p.activity = stalled
		s.applyPreferenceLocked()
	}
}

// noteIdle follows a batch of gets.
func (s *Service) noteIdle() {
	p := &s.preference
	p.mu.Lock()
	defer p.mu.Unlock()
	before := p.activity
	p.activity = idle
	switch before {
	case working:
		s.env.Wheel.Stop(&p.timer)
	case stalled:
		s.applyPreferenceLocked()
	}
}

func (s *Service) applyPreferenceLocked() {
	account := s.env.Broker.Sessions().Dispatcher().ActiveAccount(s.env.Account)
	if account == nil {
		return
	}
	preferred, name := s.preference.leads && s.preference.activity != stalled, wire.DirectGetPrefix+s.env.Name
	(*delivery.Target)(s.service.Target()).SetPreferred(preferred, account, name, name+".>")
}
