package lease

import (
	"context"
	"errors"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/wait"
)

// A login that fails where renewals have used up a rate limit is repeated so often, after this pause. Other servers
// may share the limit and do not yield, so the login needs several tries to find a gap.
const (
	loginRetries = 10
	loginPause   = 130 * time.Millisecond
)

// ErrQueued is the error of [Call] for a renewal that has to wait for its turn.
var ErrQueued = errors.New("the re-check waits for its turn")

// Check is one pass of a login or a renewal through the authenticator chain.
type Check struct {
	scheduler *Scheduler
	lease     *lease   // nil for a login
	turn      *backend // where a call is reserved for it, or nil
	missing   *backend // the first that has not answered, or nil
	err       error    // of missing

	skipsQueue bool // see SkipQueue
}

type checkKey struct{}

// Context returns a context with which [Call] finds c.
func (c *Check) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, checkKey{}, c)
}

// Result is what a call says about a backend.
type Result struct {
	// Err is set if the backend has given no verdict. A lease that survives this is checked again.
	Err error
	// Outage is set if Err means that the backend could not answer.
	Outage bool
	// Accepted is set if the backend itself, and no cache, has accepted the credentials. Only such a login shows that
	// the backend works: a driver may refuse others without asking it.
	Accepted bool
}

// Call makes a call to a backend for the check in ctx, if there is one. For a renewal it may return [ErrQueued]
// instead, and for a login it may repeat the call.
func Call(ctx context.Context, to Backend, call func() Result) error {
	c, found := ctx.Value(checkKey{}).(*Check)
	switch {
	case !found:
		call()
	case c.lease == nil:
		c.callForLogin(ctx, to, call)
	default:
		b, epoch := c.admit(to)
		if b == nil {
			return ErrQueued
		}
		began := c.scheduler.clock.Now()
		c.recordRenewal(b, epoch, began, call())
	}
	return nil
}

// SkipQueue is for a renewal that has got [ErrQueued], and would end its lease without the missing answer. It reports
// whether the renewal may go through the chain once more, out of turn. That is so unless the backend is failing or has
// asked for a pause.
func SkipQueue(ctx context.Context) bool {
	c, found := ctx.Value(checkKey{}).(*Check)
	if !found {
		return false
	}
	s := c.scheduler
	s.mu.Lock()
	defer s.mu.Unlock()
	b, now := c.missing, s.clock.Now()
	if c.skipsQueue || !errors.Is(c.err, ErrQueued) {
		return false
	}
	if b.failures > 0 || now.Before(b.pausedUntil) || b.isUserPaused(c.lease.User, now) {
		return false
	}
	c.skipsQueue = true
	c.missing = nil
	c.err = nil
	return true
}

func (c *Check) callForLogin(ctx context.Context, to Backend, call func() Result) {
	s, result := c.scheduler, call()
	for retries := 0; result.Outage && !to.IsSuspect && retries < loginRetries; retries++ {
		pause := max(retryAfter(result.Err), loginPause)
		deadline, limited := ctx.Deadline()
		outOfTime := limited && time.Until(deadline) < pause+loginPause
		if outOfTime || !s.yield(to.key(), pause+loginPause) || !wait.SleepOn(ctx, clock.System(), pause) {
			break
		}
		result = call()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.backendLocked(to.key())
	b.Backend = to
	if result.Err != nil {
		c.missLocked(b, result.Err)
	} else if result.Accepted {
		b.noteAnswer()
	}
}

// yield holds back the renewals at a backend for a while, if they are what keeps it at its limit.
func (s *Scheduler) yield(name string, d time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	b, now := s.backendLocked(name), s.clock.Now()
	silence := now.Sub(b.renewed)
	mayShareLimit := b.failures < outageFailures && silence < outageFailures*maxInterval
	competes := b.isPaced(now) && (silence < maxInterval || mayShareLimit)
	if competes {
		b.yieldsUntil = now.Add(d)
	}
	return competes
}

// admit counts the call of a renewal, and returns the backend with its epoch. It returns nil if the renewal must wait.
func (c *Check) admit(to Backend) (*backend, uint64) {
	s := c.scheduler
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.turn != nil && c.turn.IsSuspect && c.turn.Name == to.Name {
		to.IsSuspect = true // even if the suspicion has ended, because only answers speed that queue up
	}
	b, now := s.backendLocked(to.key()), s.clock.Now()
	b.Backend = to
	if to.IsSuspect && c.turn != b {
		c.divertLocked(b)
		return nil, 0
	}
	if b.isUserPaused(c.lease.User, now) {
		c.missLocked(b, ErrQueued)
		return nil, 0
	}
	if c.turn == b {
		c.turn = nil
		return b, b.epoch
	}
	isFull := b.MaxCalls > 0 && b.calls >= b.share()
	mustWait := isFull || b.isPaced(now)
	onItsWay := c.turn != nil || c.skipsQueue // two queues would otherwise pass it back and forth
	if onItsWay {
		mustWait = now.Before(b.pausedUntil)
	}
	if mustWait {
		c.missLocked(b, ErrQueued)
		return nil, 0
	}
	b.calls++
	return b, b.epoch
}

// divertLocked sends a renewal to the queue of the suspects, so that its call holds up no other renewal.
func (c *Check) divertLocked(suspects *backend) {
	if c.turn != nil && c.turn.Name == suspects.Name {
		c.turn.started = time.Time{} // the turn was not used, so the next lease may have it at once
	}
	c.missLocked(suspects, ErrQueued)
}

// recordRenewal ends an admitted call.
func (c *Check) recordRenewal(b *backend, epoch uint64, began time.Time, result Result) {
	s, l := c.scheduler, c.lease
	err := result.Err
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.dispatchLocked(b)
	now := s.clock.Now()
	b.calls--
	if err != nil {
		c.missLocked(b, err)
	}
	if !result.Outage {
		b.renewed = now
		b.noteAnswer()
		b.noteAnswerFor(l.User, now)
		b.speedUp()
		return
	}
	if b.IsSuspect { // the others get as much time as this call has taken from them
		b.postpone(l, now.Add(min(now.Sub(began), retryPause)))
	}
	pause := retryAfter(err)
	if pause > 0 {
		pause = b.pauseUser(l.User, now, pause)
	}
	inOwnQueue := errors.Is(err, wait.ErrQueueTimeout)
	if inOwnQueue || !l.failsAlone(b) {
		b.slowDown(now, epoch, pause)
	}
	failsAgain := l.failures > 0 && b.renewed.After(l.lastFailure)
	if failsAgain && !inOwnQueue {
		b.probe(now)
	}
	_, throttled := outage.RetryAfter(err)
	throttlesAll := throttled && !b.renewed.After(l.lastFailure)
	if !inOwnQueue && !throttlesAll {
		l.noteFailure(now)
	}
}

func (c *Check) missLocked(b *backend, err error) {
	if c.missing == nil {
		c.missing = b
		c.err = err
	}
}

func retryAfter(err error) time.Duration {
	pause, _ := outage.RetryAfter(err)
	return min(max(pause, 0), maxRetryAfter)
}
