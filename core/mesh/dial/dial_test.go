package dial_test

import (
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/mesh/dial"
)

var (
	failed  = dial.Result{Err: errors.New("refused"), Delay: time.Second}
	lost    = dial.Result{Established: true, Delay: time.Second}
	refused = dial.Result{Delay: time.Second}
)

// history is what a loop has done.
type history struct {
	pauses []time.Duration // before each attempt but the first
	levels string          // E or d for each report
}

func (h *history) Errorf(string, ...any) { h.levels += "E" }
func (h *history) Debugf(string, ...any) { h.levels += "d" }

// play runs a loop on virtual time, with attempts that end with the results and then with a stop.
func play(t *testing.T, loop dial.Loop, policy dial.Policy, results ...dial.Result) *history {
	h := new(history)
	synctest.Test(t, func(t *testing.T) {
		var last time.Time
		loop.Clock = clock.System()
		loop.Log = h
		loop.Policy = func() dial.Policy { return policy }
		loop.Report = func(logf dial.Logf, _ int, _ error) { logf("failed") }
		loop.Attempt = func() dial.Result {
			if !last.IsZero() {
				h.pauses = append(h.pauses, time.Since(last))
			}
			last = time.Now()
			if len(h.pauses) == len(results) {
				return dial.Result{Stop: true}
			}
			return results[len(h.pauses)]
		}
		loop.Run(t.Context())
	})
	return h
}

func TestBackoffDoublesUntilAConnectionResetsIt(t *testing.T) {
	t.Parallel()
	results := append(slices.Repeat([]dial.Result{failed}, 7), lost, failed)
	want := map[bool][]int{true: {1, 2, 4, 8, 16, 30, 30, 1, 1}, false: slices.Repeat([]int{1}, 9)}
	inSeconds := func(d time.Duration, s int) bool { return d == time.Duration(s)*time.Second }
	for backoff, seconds := range want {
		got := play(t, dial.Loop{}, dial.Policy{Backoff: backoff}, results...).pauses
		if !slices.EqualFunc(got, seconds, inSeconds) {
			t.Errorf("back-off %v: got %v, want %v seconds", backoff, got, seconds)
		}
	}
}

func TestFirstAndEveryNthFailureAreErrors(t *testing.T) {
	t.Parallel()
	four := slices.Repeat([]dial.Result{failed}, 4)
	results := slices.Concat(four, []dial.Result{refused}, four, []dial.Result{lost}, four)
	got := play(t, dial.Loop{}, dial.Policy{ErrorReports: 3, ReconnectErrorReports: 2}, results...).levels
	if want := "EdEd" + "EdEd" + "EEdE"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestLoopGivesUpAfterItsRetries(t *testing.T) {
	t.Parallel()
	loop := dial.Loop{GiveUp: func() bool { return true }}
	if got := play(t, loop, dial.Policy{Retries: 2}, slices.Repeat([]dial.Result{failed}, 9)...); len(got.pauses) != 2 {
		t.Errorf("it retried after %v, want two retries", got.pauses)
	}
}

func TestWakeEndsOneDelay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		wake := make(chan struct{}, 1)
		wake <- struct{}{}
		attempts := 0
		dial.Loop{Clock: clock.System(), Wake: wake, Attempt: func() dial.Result {
			attempts++
			return dial.Result{Delay: time.Hour, Jitter: time.Second}
		}}.Run(ctx)
		if attempts != 2 {
			t.Errorf("%d attempts, want 2", attempts)
		}
	})
}

func TestFirstSkipsASilentAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		connect := func(ctx context.Context, address string) (net.Conn, error) {
			if address == "silent" {
				<-ctx.Done()
			}
			return nil, ctx.Err()
		}
		_, address, err := new(dial.Connector).First(t.Context(), []string{"silent", "second", "third"}, connect)
		if err != nil || address != "second" || time.Since(start) != time.Second {
			t.Errorf("reached %q after %v: %v", address, time.Since(start), err)
		}
	})
}

func TestTimeoutGrowsUntilADistantAddressAnswersAndShrinksForANearOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var connector dial.Connector
		var took []time.Duration
		for _, seconds := range []time.Duration{3, 3, 3, 3, 60, 60, 0, 60} {
			start := time.Now()
			connect := func(ctx context.Context, _ string) (net.Conn, error) {
				select {
				case <-time.After(seconds * time.Second):
				case <-ctx.Done():
				}
				return nil, ctx.Err()
			}
			_, _, _ = connector.First(t.Context(), []string{"a"}, connect)
			took = append(took, time.Since(start)/time.Second)
		}
		if want := []time.Duration{1, 2, 3, 3, 4, 4, 0, 1}; !slices.Equal(took, want) {
			t.Errorf("the attempts took %d seconds, want %d", took, want)
		}
	})
}

func TestConfiguredHostNameStandsInForAnIPAddress(t *testing.T) {
	t.Parallel()
	urls := []*url.URL{{Host: "192.0.2.1:6222"}, {Host: "a.example:6222"}, {Host: "b.example"}}
	got := []string{
		dial.ServerName("192.0.2.7", urls, false), dial.ServerName("192.0.2.7", urls, true),
		dial.ServerName("192.0.2.7", urls[:1], false), dial.ServerName("b.example", urls, false),
	}
	if want := []string{"a.example", "192.0.2.7", "192.0.2.7", "b.example"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
