package cutoff

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

const never = time.Hour

// outage has the times since a store has fallen silent.
type outage struct {
	othersFrom, othersUntil time.Duration // the other servers get answers in between
	ownerFrom               time.Duration
	needsForce, hasFailed   bool
}

// handover returns when the owner gives the store up, or never.
func (o outage) handover(t *testing.T) (at time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		await := func(ctx context.Context, from time.Duration) error {
			wait.Sleep(ctx, from-time.Since(began))
			return ctx.Err()
		}
		p := Probes{
			HasFailed: func() bool { return o.hasFailed },
			Own: []func(context.Context) error{
				func(ctx context.Context) error { return await(ctx, never) },
				func(ctx context.Context) error { return await(ctx, o.ownerFrom) },
			},
			Others: func(ctx context.Context, isForced bool) Result {
				switch {
				case o.needsForce && !isForced:
					return Untested
				case isForced && (!o.needsForce || !o.hasFailed && time.Since(began) <= 8*time.Second):
					t.Errorf("%+v: a probe is forced after %v", o, time.Since(began))
				case await(ctx, o.othersFrom) != nil, time.Since(began) > o.othersUntil:
					return Unreached
				}
				return Reached
			},
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		time.Sleep(SuspectAfter)
		at = never
		if p.Await(ctx) {
			at = time.Since(began)
		}
	})
	return at
}

func TestOnlyAnOwnerThatAloneIsCutOffHandsOver(t *testing.T) {
	t.Parallel()
	for pause := time.Duration(0); pause < time.Minute; pause += 700 * time.Millisecond {
		for name, o := range map[string]outage{
			"the owner's answer is late": {pause, never, pause + 2*time.Second, false, false},
			"the pause has a short gap":  {pause, pause + time.Second, never, false, false},
			"the store never returns":    {never, never, never, false, false},
			"probes must be forced":      {pause, never, pause + time.Second, true, false},
		} {
			if at := o.handover(t); at != never {
				t.Errorf("%s, with a pause of %v: a handover after %v", name, pause, at)
			}
		}
		if at := (outage{pause, never, never, false, false}).handover(t); at > pause+6*time.Second {
			t.Errorf("the others reach the store after %v, and get it after %v", pause, at)
		}
	}
	if at := (outage{0, never, never, true, false}).handover(t); at > 12*time.Second {
		t.Errorf("with forced probes, the others get the store after %v", at)
	}
	if at := (outage{0, never, never, true, true}).handover(t); at > 5*time.Second {
		t.Errorf("with forced probes, the others get a store that has failed after %v", at)
	}
}
