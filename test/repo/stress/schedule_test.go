package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// taking returns a job whose runs take these times, and then the last one again.
func taking(name string, changed bool, times ...time.Duration) *job {
	j := &job{name: name, changed: changed, maxRuns: 20}
	j.run = func(timeout time.Duration) error {
		needed := times[min(j.runs, len(times)-1)]
		time.Sleep(min(needed, timeout))
		if needed > timeout {
			return errTimedOut
		}
		return nil
	}
	return j
}

func TestSlowPackageLeavesTimeToTheOthers(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		slow     *job
		want     string
		failures int
	}{
		{taking("slow", true, 4*time.Minute), "ok    slow: 2 runs", 0},
		{taking("endless", true, time.Hour), "FAIL  endless: no run ended in time", 1},
		{taking("whole", false, time.Hour), "NOT TESTED: whole", 0},
		{taking("hangs", false, time.Second, time.Hour), "FAIL  hangs: run 2 timed out", 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			jobs := []*job{test.slow, taking("quick", true, time.Second)}
			deadline := time.Now().Add(10 * time.Minute)
			runChangedOnce(jobs, deadline)
			repeatInTurn(jobs, deadline)
			if late := time.Since(deadline); late > 0 {
				t.Errorf("%s: ended %v late", test.slow.name, late)
			}
			var out strings.Builder
			failures := report(&out, jobs)
			reported := strings.Contains(out.String(), test.want) && strings.Contains(out.String(), "quick: 20 runs")
			if failures != test.failures || !reported {
				t.Errorf("%d failures, want %d and %q:\n%s", failures, test.failures, test.want, &out)
			}
		})
	}
}
