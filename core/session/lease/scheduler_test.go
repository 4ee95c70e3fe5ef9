package lease

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
)

// group is leases for which one backend behaves alike.
type group struct {
	isSuspect, fails        atomic.Bool
	user, subject           string
	takes                   time.Duration
	calls, renewed, expired atomic.Int64
}

func (g *group) makeDue(s *Scheduler, count int) {
	renew := func(c *Check) error {
		var result Result
		to := Backend{Name: "rooms", Authorizes: true, IsSuspect: g.isSuspect.Load()}
		err := Call(c.Context(context.Background()), to, func() Result {
			g.calls.Add(1)
			time.Sleep(g.takes)
			if g.fails.Load() {
				result = Result{Err: errors.New("no answer"), Outage: true}
			} else {
				g.renewed.Add(1)
			}
			return result
		})
		return errors.Join(err, result.Err)
	}
	for range count {
		s.Renew(Holder{
			ID: s.NewID(), Issuer: "rooms", User: g.user, Subject: g.subject,
			Renew: renew, Expire: func() { g.expired.Add(1) },
		})
	}
}

func withScheduler(t *testing.T, test func(*testing.T, *Scheduler)) {
	synctest.Test(t, func(t *testing.T) {
		c := timing.New(clock.System())
		defer c.Close()
		s := NewScheduler(c, func(string, ...any) {})
		defer s.Close()
		test(t, s)
	})
}

func TestSuspectsThatHangDelayNoOtherRenewal(t *testing.T) {
	withScheduler(t, func(t *testing.T, s *Scheduler) {
		bad, good := &group{takes: 2 * time.Second}, &group{takes: 20 * time.Millisecond}
		bad.isSuspect.Store(true)
		bad.fails.Store(true)
		bad.makeDue(s, 300)
		time.Sleep(time.Minute)
		good.makeDue(s, 100)
		time.Sleep(time.Second)
		if n := good.renewed.Load(); n != 100 {
			t.Errorf("%d of 100 are renewed after a second", n)
		}
		time.Sleep(defaultGrace)
		if bad.expired.Load() != 300 || good.expired.Load() != 0 {
			t.Errorf("%d suspects and %d others have expired", bad.expired.Load(), good.expired.Load())
		}
	})
}

func TestASuspectGetsItsTurnBetweenFaultsOfItsUserAndItsSubject(t *testing.T) {
	withScheduler(t, func(t *testing.T, s *Scheduler) {
		for _, bad := range []*group{{user: "ann", subject: "bad"}, {user: "bad", subject: "lobby"}} {
			bad.takes = 2 * time.Second
			bad.isSuspect.Store(true)
			bad.fails.Store(true)
			bad.makeDue(s, 4)
		}
		time.Sleep(30 * time.Second)
		between := &group{user: "ann", subject: "lobby", takes: 20 * time.Millisecond}
		between.isSuspect.Store(true)
		between.makeDue(s, 20)
		time.Sleep(time.Minute)
		if n := between.renewed.Load(); n != 20 {
			t.Errorf("%d of 20 are renewed after a minute", n)
		}
	})
}

func TestAFailingBackendIsAskedGentlyAndCatchesUpWhenItRecovers(t *testing.T) {
	for _, isSuspect := range []bool{false, true} {
		withScheduler(t, func(t *testing.T, s *Scheduler) {
			g := &group{takes: 20 * time.Millisecond}
			g.isSuspect.Store(isSuspect)
			g.fails.Store(true)
			g.makeDue(s, 300)
			time.Sleep(30 * time.Second)
			g.calls.Store(0)
			time.Sleep(time.Minute)
			if n := g.calls.Load(); n > 31 {
				t.Errorf("suspect: %t: %d calls in a minute", isSuspect, n)
			}
			g.fails.Store(false)
			g.isSuspect.Store(false)
			time.Sleep(10 * time.Second)
			if n := g.renewed.Load(); n != 300 {
				t.Errorf("suspect: %t: %d of 300 are renewed 10 s after the recovery", isSuspect, n)
			}
		})
	}
}
