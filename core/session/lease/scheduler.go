package lease

import (
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock/timing"
)

const (
	// retryPause is the least time between two calls for a lease after a failure. The jitter keeps them out of step
	// with a rate limiter.
	retryPause, retryJitter = 2 * time.Second, 200 * time.Millisecond
	// warningPause is the least time between two warnings about a backend.
	warningPause = time.Minute
)

// Scheduler renews the leases of one server. It is safe for concurrent use.
type Scheduler struct {
	clock    *timing.Clock
	warnf    func(format string, args ...any)
	renewals sync.WaitGroup
	lastID   atomic.Uint64

	mu       sync.Mutex // guards all below, and every backend, lease and check
	backends map[string]*backend
	pending  map[uint64]*lease // by the holder's ID
	closed   bool
}

// NewScheduler returns a scheduler that reports failing backends to warnf.
func NewScheduler(clock *timing.Clock, warnf func(format string, args ...any)) *Scheduler {
	return &Scheduler{clock: clock, warnf: warnf, backends: make(map[string]*backend), pending: make(map[uint64]*lease)}
}

// NewID returns an ID for a holder that is not a connection. No connection has it.
func (s *Scheduler) NewID() uint64 { return 1<<63 | s.lastID.Add(1) }

// Login returns the check for a new login.
func (s *Scheduler) Login() *Check { return &Check{scheduler: s} }

// Begin starts the lease of an accepted login. A backend that has failed during the login may yet reject it, and is
// asked until it answers.
func (s *Scheduler) Begin(h Holder, login *Check) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := login.missing; b != nil {
		b.enqueue(s.leaseLocked(h), &b.failed, s.clock.Now().Add(retryPause))
		s.dispatchLocked(b)
	}
}

// Renew makes leases due after a change, which a renewal in progress may have missed. It reorders holders.
func (s *Scheduler) Renew(holders ...Holder) {
	// A run of users for whom the backend fails would look like an outage.
	rand.Shuffle(len(holders), func(i, j int) { holders[i], holders[j] = holders[j], holders[i] })
	for _, h := range holders {
		s.mu.Lock()
		s.makeDueLocked(h)
		s.mu.Unlock()
	}
}

// RenewIdle makes leases due, except those whose issuer is about to be asked anyway.
func (s *Scheduler) RenewIdle(holders ...Holder) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range holders {
		l := s.pending[h.ID]
		waitsForAnother := l != nil && l.latest == nil && l.queue != nil && l.queue.Name != h.Issuer
		if l == nil || waitsForAnother {
			s.makeDueLocked(h)
		}
	}
}

// HasDue reports whether a lease that was made due has yet to go through the chain. One that then waits in the queue
// of a backend does not count.
func (s *Scheduler) HasDue() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.backends {
		if len(b.due) > 0 || b.checking > 0 {
			return true
		}
	}
	return false
}

// End forgets the lease of a closed connection.
func (s *Scheduler) End(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.pending[id]; l != nil {
		s.forgetLocked(l)
	}
}

// Close stops the renewals, and waits for those in progress.
func (s *Scheduler) Close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.renewals.Wait()
}

func (s *Scheduler) backendLocked(name string) *backend {
	b := s.backends[name]
	if b == nil {
		b = &backend{
			Name: name, load: load{limit: firstRenewals}, pausedUsers: make(map[string]userPause),
		}
		s.backends[name] = b
	}
	return b
}

func (s *Scheduler) leaseLocked(h Holder) *lease {
	l := s.pending[h.ID]
	if l == nil {
		l = &lease{Holder: h}
		s.pending[h.ID] = l
	}
	return l
}

func (s *Scheduler) forgetLocked(l *lease) {
	l.dequeue()
	l.isDue = false
	l.latest = nil
	delete(s.pending, l.ID)
}

func (s *Scheduler) makeDueLocked(h Holder) {
	l, b := s.leaseLocked(h), s.backendLocked(h.Issuer)
	if l.isDue {
		return
	}
	l.isDue = true
	l.latest = nil
	b.due = append(b.due, l)
	s.dispatchLocked(b)
}

// dispatchLocked starts the renewals that a backend has room for, and sets its timer for the next one.
func (s *Scheduler) dispatchLocked(b *backend) {
	if s.closed {
		return
	}
	for b.calls < min(b.concurrency(), b.room()) {
		now := s.clock.Now()
		l := b.next(now)
		if l == nil {
			break
		}
		if delay := max(b.delay(now), l.notBefore.Sub(now)); delay > 0 {
			s.clock.Arm(&b.timer, delay, func(time.Time) { s.dispatch(b) })
			break
		}
		b.calls++
		b.started = now
		b.lastLane = l.lane
		l.dequeue()
		s.startLocked(&Check{scheduler: s, lease: l, turn: b}, b)
	}
	for len(b.due) > 0 && b.checking < b.room() {
		l := b.due[0]
		b.due[0] = nil
		b.due = b.due[1:]
		if l.isDue {
			b.checking++
			s.startLocked(&Check{scheduler: s, lease: l}, b)
		}
	}
}

func (s *Scheduler) dispatch(b *backend) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dispatchLocked(b)
}

// startLocked runs a renewal that a backend has dispatched.
func (s *Scheduler) startLocked(c *Check, from *backend) {
	l, hadTurn := c.lease, c.turn != nil
	l.isDue = false
	l.latest = c
	began, running := s.clock.Now(), max(from.checking, from.calls)
	from.load.noteStart(running)
	s.renewals.Go(func() {
		err := l.Renew(c)
		s.mu.Lock()
		if !hadTurn {
			from.checking--
		} else if c.turn != nil { // the chain has ended before its turn
			from.calls--
		}
		if err != nil {
			c.missLocked(from, err)
		}
		if c.missing == nil {
			from.load.noteLatency(running, s.clock.Now().Sub(began))
		}
		s.settleLocked(c, err == nil)
		expired := s.takeExpiredLocked(c)
		s.dispatchLocked(from)
		if c.missing != nil {
			s.dispatchLocked(c.missing)
		}
		s.mu.Unlock()
		s.warn(c)
		for _, l := range expired {
			l.Expire()
		}
	})
}

// settleLocked completes a renewal, or puts its lease in the queue of the backend whose answer is missing.
func (s *Scheduler) settleLocked(c *Check, hasVerdict bool) {
	l, b := c.lease, c.missing
	now := s.clock.Now()
	if hasVerdict {
		l.unconfirmed = time.Time{}
	} else if l.unconfirmed.IsZero() {
		l.unconfirmed = now
	}
	if l.latest != c {
		return
	}
	l.latest = nil
	switch {
	case b == nil:
		s.forgetLocked(l)
	case c.hasFailed():
		b.enqueue(l, &b.failed, now.Add(retryAfter(c.err)+retryPause+rand.N(retryJitter)))
	case l.queue != b && b.isUserPaused(l.User, now):
		b.enqueue(l, &b.failed, b.pausedUsers[l.User].until)
	case l.queue != b:
		b.enqueue(l, &b.untried, time.Time{})
	}
}

// hasFailed reports whether a backend was called and has not answered.
func (c *Check) hasFailed() bool { return c.missing != nil && !errors.Is(c.err, ErrQueued) }

// takeExpiredLocked removes the leases whose grace period ends with a check. Only a failed call ends one, never time
// alone.
func (s *Scheduler) takeExpiredLocked(c *Check) (expired []*lease) {
	b, now := c.missing, s.clock.Now()
	userKeepsFailing := b != nil && b.pausedUsers[c.lease.User].outlasts(b.grace(), now)
	if !c.hasFailed() && !userKeepsFailing {
		return nil
	}
	candidates := s.pending
	if !b.isDown(now) && !userKeepsFailing {
		candidates = map[uint64]*lease{c.lease.ID: c.lease}
	}
	for _, l := range candidates {
		if l.queue == b && l.hasExpired(now) {
			s.forgetLocked(l)
			expired = append(expired, l)
		}
	}
	return expired
}

// warn logs the failure of a finished check, unless its backend has been reported lately.
func (s *Scheduler) warn(c *Check) {
	if !c.hasFailed() {
		return
	}
	s.mu.Lock()
	b, now := c.missing, s.clock.Now()
	name, grace := b.Name, b.grace()
	authorizes := b.Authorizes
	waiting := len(b.due) + b.checking + b.untried.Len() + b.failed.Len()
	isNews := waiting > 0 && !s.closed && now.Sub(b.warned) >= warningPause
	if isNews {
		b.warned = now
	}
	s.mu.Unlock()
	switch {
	case isNews && authorizes:
		s.warnf("Cannot decide %d subjects yet; the grace period is %v: authenticator %s: %v",
			waiting, grace, name, c.err)
	case isNews:
		s.warnf("Cannot authenticate %d connections again yet; the grace period is %v: authenticator %s: %v",
			waiting, grace, name, c.err)
	}
}
