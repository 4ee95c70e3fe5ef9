package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// taking returns a job whose tests each take these times in its first runs, and then the last one again.
func taking(name string, changed bool, tests int, times ...time.Duration) *job {
	j := &job{name: name, changed: changed, maxRuns: 20}
	for i := range tests {
		j.tests = append(j.tests, fmt.Sprint("Test", i))
	}
	j.run = func(tests []string, timeout time.Duration) ([]string, error) {
		needed := time.Duration(len(tests)) * times[min(j.runs, len(times)-1)]
		time.Sleep(min(needed, timeout))
		if needed > timeout {
			return nil, errors.New("timed out")
		}
		return nil, nil
	}
	return j
}

func TestSlowTestsNeitherFailNorPassUnseen(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		slow     *job
		want     []string
		failures int
		overtime time.Duration
	}{
		{taking("slow", true, 1, 4*time.Minute), []string{"ok    slow: 2 runs", "quick: 20 runs"}, 0, 0},
		{taking("above half", true, 1, 7*time.Minute), []string{"ok    above half: 1 runs", "quick: 20 runs"}, 0, 0},
		{taking("many", true, 300, 4*time.Second), []string{"ok    many: 1 runs", "quick: 1 "}, 0, 11 * time.Minute},
		{taking("whole", false, 300, 4*time.Second), []string{"NOT TESTED: whole: 144 of 300", "quick: 20 runs"}, 0, 0},
		{taking("fits", false, 100, 4*time.Second), []string{"ok    fits: 1 runs of 100", "quick: 20 runs"}, 0, 0},
		{taking("endless", false, 1, time.Hour), []string{"FAIL  endless: run 1 timed out"}, 1, 6 * time.Minute},
		{taking("hangs", false, 1, time.Second, time.Hour), []string{"FAIL  hangs: run 2 timed", "quick: 20"}, 1, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			jobs := []*job{test.slow, taking("quick", true, 1, time.Second)}
			deadline := time.Now().Add(10 * time.Minute)
			runChangedOnce(jobs)
			repeatInTurn(jobs, deadline)
			if late := time.Since(deadline); late > test.overtime {
				t.Errorf("%s: ended %v late", test.slow.name, late)
			}
			var out strings.Builder
			if failures := report(&out, jobs); failures != test.failures {
				t.Errorf("%d failures, want %d:\n%s", failures, test.failures, &out)
			}
			for _, want := range test.want {
				if !strings.Contains(out.String(), want) {
					t.Errorf("the report lacks %q:\n%s", want, &out)
				}
			}
		})
	}
}
