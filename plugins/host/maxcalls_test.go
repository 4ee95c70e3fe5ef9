package host

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
)

// slowDirectory takes 100 ms for a call, and counts the calls that exceed a limit.
func slowDirectory(limit int64) (d *directory, excess *atomic.Int64) {
	var running atomic.Int64
	excess = new(atomic.Int64)
	return newDirectory(func(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
		if running.Add(1) > limit {
			excess.Add(1)
		}
		defer running.Add(-1)
		select {
		case <-time.After(100 * time.Millisecond):
			return knows(time.Now)(ctx, attempt)
		case <-ctx.Done():
			return auth.Verdict{}, ctx.Err()
		}
	}), excess
}

func TestMaxCallsHoldsInAStormAndAcrossAReload(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const config = `auth: [ { driver: directory, max_calls: 4, config: { level: %s } } ]`
		d, excess := slowDirectory(4)
		a := serving(t, Environment{}, fmt.Sprintf(config, "a"), d)
		began := time.Now()
		var logins sync.WaitGroup
		for i := range 40 {
			if i == 20 {
				synctest.Wait()
				reload(t, a, options(t, fmt.Sprintf(config, "b")))
			}
			logins.Go(func() {
				user := fmt.Sprint("u", i)
				if got := says(a, &auth.Attempt{User: user, Password: "right"}); got != user+" in $G by directory" {
					t.Error(got)
				}
			})
		}
		logins.Wait()
		if took := time.Since(began); excess.Load() > 0 || took != time.Second {
			t.Errorf("%d calls above the limit, in %v", excess.Load(), took)
		}
	})
}

// If every login waited until just before its timeout, each call would be cancelled.
func TestAnOverloadedAuthenticatorStillLetsClientsIn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, _ := slowDirectory(1)
		a := serving(t, Environment{}, `auth: [ { driver: directory, max_calls: 1, timeout: 1s } ]`, d)
		var logins sync.WaitGroup
		var accepted atomic.Int64
		for i := range 1000 {
			logins.Go(func() {
				attempt := &auth.Attempt{User: fmt.Sprint(i), Password: "right"}
				if _, err := a.Authenticate(t.Context(), attempt); err == nil {
					accepted.Add(1)
				}
			})
			time.Sleep(10 * time.Millisecond)
		}
		logins.Wait()
		if accepted.Load() < 100 {
			t.Errorf("%d logins in 10 s, of 100 possible", accepted.Load())
		}
	})
}
