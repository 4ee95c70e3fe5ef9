package declare

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/option"
)

const (
	// holdTimeout bounds how long the start or a reload of a single server waits for the objects.
	holdTimeout = 10 * time.Second
	// The pause before what is unsettled is tried again doubles between these bounds.
	minPause = 50 * time.Millisecond
	maxPause = 30 * time.Second
	// checkInterval is the time between two comparisons of the objects of named accounts, which notice drift.
	checkInterval = time.Minute
)

// service keeps the objects of one server's configuration in line with it.
type service struct {
	host    *module.Host
	ctx     context.Context // ends when the component stops
	cancel  context.CancelFunc
	plan    atomic.Pointer[plan] // nil before the start; stored under mu
	opened  chan struct{}        // closed when a single server no longer holds its clients back
	woken   chan struct{}
	running sync.WaitGroup
	purges  *broker.Service // nil unless a template has had declarations; only the life cycle uses it
	// allArrived is set once the cluster has had the streams of all its servers; see checkArrivals.
	allArrived atomic.Bool

	mu       sync.Mutex
	accounts map[string]*account
	// awaited has the names of the objects of configured accounts that were declared at the start, and have not existed
	// since.
	awaited map[string]bool
}

func newService(h *module.Host) *service {
	s := &service{
		host: h, opened: make(chan struct{}), woken: make(chan struct{}, 1),
		accounts: make(map[string]*account), awaited: make(map[string]bool),
	}
	s.ctx, s.cancel = context.WithCancel(h.Context)
	return s
}

func (s *service) planOf(o *config.Options) *plan {
	return newPlan(o, s.host.Settings(o), new(option.Report)) // Check has reported its problems
}

func (s *service) start(_ context.Context, o *config.Options) error {
	p := s.planOf(o)
	s.install(p)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.awaited = configuredObjects(p)
	return nil
}

func (s *service) listen(*config.Options) error {
	s.settleAlone()
	close(s.opened)
	s.running.Go(s.run)
	return nil
}

func (s *service) prepare(_ context.Context, old, next *config.Options) (config.Change, error) {
	p := s.planOf(next)
	p.followsOtherEdit = p.isClustered() && old.Digest != next.Digest && p.digest == s.plan.Load().digest
	return module.OnCommit(func() {
		s.install(p)
		s.settleAlone()
		s.wake()
	}), nil
}

func (s *service) stop(context.Context) {
	s.cancel()
	s.running.Wait()
	if s.purges != nil {
		s.purges.Close()
	}
}

// install makes a plan the current one.
func (s *service) install(p *plan) {
	declared := configuredObjects(p)
	s.mu.Lock()
	s.plan.Store(p)
	maps.DeleteFunc(s.awaited, func(name string, _ bool) bool { return !declared[name] })
	maps.DeleteFunc(s.accounts, func(name string, _ *account) bool { return p.of(name) == nil })
	for name, a := range s.accounts {
		a.declare(p.of(name), p.accounts[name] == nil)
	}
	for name := range p.accounts {
		s.trackLocked(name)
	}
	s.mu.Unlock()
	if len(p.templates) == 0 {
		return
	}
	if err := s.watchPurges(); err != nil {
		s.host.Log.Warn("A tenant who returns right after a purge will need `trellis declare apply`", "error", err)
	}
	for _, a := range s.host.Broker().InspectAccounts() {
		s.follow(a.Name)
	}
}

func configuredObjects(p *plan) map[string]bool {
	names := make(map[string]bool)
	for account, g := range p.accounts {
		if !p.isConfigured(account) {
			continue
		}
		for name := range g.objects {
			names[account+"/"+name] = true
		}
	}
	return names
}

// trackLocked returns the state of an account, or nil if nothing is declared for it.
func (s *service) trackLocked(name string) *account {
	if a := s.accounts[name]; a != nil {
		return a
	}
	p := s.plan.Load()
	g := p.of(name)
	if g == nil {
		return nil
	}
	a := &account{name: name, turn: make(chan struct{}, 1)}
	a.declare(g, p.accounts[name] == nil)
	s.accounts[name] = a
	return a
}

// follow tracks an account while the server has it, and reports whether that has made anything due.
func (s *service) follow(name string) (isDue bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, exists := s.host.Broker().InspectAccount(name)
	a := s.accounts[name]
	switch {
	case a == nil:
		return exists && s.trackLocked(name) != nil
	case exists:
		return a.retryFailures() // it may have other limits now
	case a.isTenant:
		delete(s.accounts, name)
	}
	return false
}

func (s *service) accountChanged(name string) {
	if p := s.plan.Load(); p != nil && len(p.streams) > 0 && s.follow(name) {
		s.wake()
	}
}

// beforeLogin holds all clients of a single server back during its start. The first clients of an account that is not
// configured wait for one attempt to create its objects.
func (s *service) beforeLogin(ctx context.Context, name string) {
	p := s.plan.Load()
	if p == nil || len(p.streams) == 0 {
		return
	}
	if !p.isClustered() {
		select {
		case <-s.opened:
		case <-ctx.Done():
		}
	}
	if p.isConfigured(name) {
		return
	}
	s.mu.Lock()
	a := s.trackLocked(name)
	mustWait := a != nil && slices.ContainsFunc(a.units, func(u *unit) bool { return isUntried(a, u) })
	if a != nil {
		a.retryFailures()
	}
	s.mu.Unlock()
	if mustWait {
		(&round{service: s, mode: login}).run(ctx, []*account{a}, isUntried)
		s.wake()
	}
}

// checkArrivals returns an error while another server may still bring a declared stream into the cluster. Once all have
// arrived, a route that fails or is added holds nothing up.
func (s *service) checkArrivals() error {
	if s.allArrived.Load() || !s.plan.Load().isClustered() {
		return nil
	}
	if err := s.host.CheckArrivals(); err != nil {
		return err
	}
	s.allArrived.Store(true)
	return nil
}

// settleAlone gives a single server time to reconcile the named accounts.
func (s *service) settleAlone() {
	if s.plan.Load().isClustered() {
		return
	}
	ctx, cancel := context.WithTimeout(s.ctx, holdTimeout)
	defer cancel()
	isNamed := func(a *account, _ *unit) bool { return !a.isTenant }
	(&round{service: s}).run(ctx, s.accountsWith(isNamed), isDue)
}

// accountsWith returns the accounts of which pick chooses any stream, with the tenants last.
func (s *service) accountsWith(pick func(*account, *unit) bool) []*account {
	s.mu.Lock()
	defer s.mu.Unlock()
	var named, tenants []*account
	for _, a := range s.accounts {
		switch {
		case !slices.ContainsFunc(a.units, func(u *unit) bool { return pick(a, u) }):
		case a.isTenant:
			tenants = append(tenants, a)
		default:
			named = append(named, a)
		}
	}
	return append(named, tenants...)
}

// wake starts a round soon.
func (s *service) wake() {
	select {
	case s.woken <- struct{}{}:
	default:
	}
}

// run reconciles what is due, until the component stops.
func (s *service) run() {
	pause, checked := minPause, s.host.Clock.Now()
	for s.ctx.Err() == nil {
		pick := isDue
		if now := s.host.Clock.Now(); now.Sub(checked) >= checkInterval {
			checked = now
			pick = func(a *account, u *unit) bool { return u.due || !a.isTenant }
		}
		p := s.plan.Load()
		(&round{service: s}).run(s.ctx, s.accountsWith(pick), pick)
		if len(s.accountsWith(isDue)) > 0 {
			s.sleep(pause)
			pause = min(2*pause, maxPause)
		} else {
			s.sleep(checkInterval - s.host.Clock.Now().Sub(checked))
			pause = minPause
		}
		if s.plan.Load() != p {
			pause = minPause
		}
	}
}

// sleep returns after a time, or minPause after it was woken, so that many logins share a round.
func (s *service) sleep(d time.Duration) {
	var elapsed <-chan time.Time // a server without declarations needs no timer
	if len(s.plan.Load().streams) > 0 {
		fired, release := s.host.Clock.After(d)
		defer release()
		elapsed = fired
	}
	select {
	case <-elapsed:
		return
	case <-s.ctx.Done():
		return
	case <-s.woken:
	}
	gathered, release := s.host.Clock.After(minPause)
	defer release()
	select {
	case <-gathered:
	case <-s.ctx.Done():
	}
}
