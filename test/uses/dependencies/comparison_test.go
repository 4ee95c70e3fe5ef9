//go:build unix

package dependencies

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// maxRuns is the most runs of a cell with each program. What an outage costs depends on timing, so a cell that
	// does worse is repeated, and judged again after each odd number of runs.
	maxRuns = 7
	// sameTime is the difference up to which two programs resume equally soon. It covers their polling intervals.
	sameTime = 3 * time.Second
)

// comparedReleases maps the name of a release to the variable with its program.
var comparedReleases = map[string]string{"the last release": "TRELLIS_TEST_RELEASED"}

// outcome is what one outage has cost.
type outcome struct {
	dropped map[string]int // by kind of work
	resumed time.Duration  // until the store took writes again
}

func (o outcome) String() string {
	return fmt.Sprintf("drops %v, and resumes after %v", o.dropped, o.resumed.Round(100*time.Millisecond))
}

// dropsMoreThan allows one more item of a kind that the other program drops too. The rounds of a pause are less than
// sameTime apart, so chance decides about the round at which a program notices the outage.
func (o outcome) dropsMoreThan(other outcome) bool {
	for kind, n := range o.dropped {
		if n > other.dropped[kind]+min(other.dropped[kind], 1) {
			return true
		}
	}
	return false
}

// isWorseThan does not take the time of a program as the measure if that has gained it by dropping work.
func (o outcome) isWorseThan(other outcome) bool {
	isLater := o.resumed > other.resumed+sameTime
	return o.dropsMoreThan(other) || isLater && !other.dropsMoreThan(o)
}

func medianOf[T cmp.Ordered](runs []outcome, value func(outcome) T) T {
	var values []T
	for _, o := range runs {
		values = append(values, value(o))
	}
	slices.Sort(values)
	return values[len(values)/2]
}

func median(runs []outcome) outcome {
	m := outcome{make(map[string]int), medianOf(runs, func(o outcome) time.Duration { return o.resumed })}
	for _, run := range runs {
		for kind := range run.dropped {
			if n := medianOf(runs, func(o outcome) int { return o.dropped[kind] }); n > 0 {
				m.dropped[kind] = n
			}
		}
	}
	return m
}

// judgement reports whether the runs of this build are worse than those of a release.
type judgement func(build, release []outcome) bool

func byMedians(build, release []outcome) bool { return median(build).isWorseThan(median(release)) }

// byAllRuns is for cells in which chance picks one of two far-apart results, so that the medians of equal programs
// often differ. Each run of either program must then confirm the difference to the other program's median.
func byAllRuns(build, release []outcome) bool {
	hasGoodRun := slices.ContainsFunc(build, func(o outcome) bool { return !o.isWorseThan(median(release)) })
	hasBadRelease := slices.ContainsFunc(release, func(o outcome) bool { return !median(build).isWorseThan(o) })
	return !hasGoodRun && !hasBadRelease
}

// series is the runs of one cell with one program.
type series struct {
	name, program string
	measure       func(t *testing.T, program string) outcome
	runs          []outcome
}

// runSlots makes -parallel limit the runs, and not only their cells. An overloaded machine drops work, which has more
// cells repeated, and so adds to the load.
var runSlots = sync.OnceValue(func() *semaphore.Weighted {
	parallel := flag.Lookup("test.parallel").Value.(flag.Getter).Get().(int)
	mostAtOnce := 2 * (1 + len(comparedReleases)) // of one cell
	return semaphore.NewWeighted(int64(max(parallel, mostAtOnce)))
})

// extend runs a cell until each series has n results. The runs are simultaneous, so all programs meet the same load.
func extend(t *testing.T, n int, all ...*series) {
	var runs int64
	for _, s := range all {
		runs += int64(max(n-len(s.runs), 0))
	}
	if err := runSlots().Acquire(t.Context(), runs); err != nil {
		t.Fatal(err)
	}
	defer runSlots().Release(runs)
	var running sync.WaitGroup
	for _, s := range all {
		done := len(s.runs)
		s.runs = append(s.runs, make([]outcome, max(n-done, 0))...)
		for i := done; i < n; i++ {
			s.runs[i] = outcome{resumed: 2 * recoveryLimit} // stays if a release does not recover
			running.Go(func() {
				t.Run(s.name, func(t *testing.T) {
					s.runs[i] = s.measure(t, s.program)
					t.Log(s.runs[i])
				})
			})
		}
	}
	running.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

// compareWithReleases fails the test if this build resumes later than a limit, or does worse than a release.
func compareWithReleases(
	t *testing.T, limit time.Duration, isWorse judgement, measure func(t *testing.T, program string) outcome,
) {
	build, n := &series{name: "this build", measure: measure}, 1
	extend(t, n, build)
	for median(build.runs).resumed > limit {
		if n == maxRuns {
			t.Fatalf("this build %v, and the limit is %v", median(build.runs), limit)
		}
		n += 2
		extend(t, n, build)
	}
	if !median(build.runs).isWorseThan(outcome{}) { // no release could do better
		return
	}
	var better []*series // the releases that have done better so far
	for name, variable := range comparedReleases {
		better = append(better, &series{name: name, program: programIn(t, variable), measure: measure})
	}
	for n = 1; len(better) > 0; n += 2 {
		if n > maxRuns {
			t.Fatalf("this build %v, but %s %v", median(build.runs), better[0].name, median(better[0].runs))
		}
		extend(t, n, append(better, build)...)
		better = slices.DeleteFunc(better, func(s *series) bool { return !isWorse(build.runs, s.runs) })
	}
}

// sample returns one run for each number of dropped publishes.
func sample(resumed time.Duration, dropped ...int) (all []outcome) {
	for _, n := range dropped {
		all = append(all, outcome{map[string]int{"publish": n}, resumed})
	}
	return all
}

func TestComparisonJudgesByMedians(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		build, release []outcome
		isWorse        bool
	}{
		"one good run":               {sample(0, 0, 5, 5), sample(0, 1, 1, 9), true},
		"one bad run":                {sample(0, 1, 1, 9), sample(0, 0, 5, 5), false},
		"one more round":             {sample(0, 12), sample(0, 11), false},
		"two more rounds":            {sample(0, 12), sample(0, 10), true},
		"later":                      {sample(time.Minute, 0), sample(time.Second, 0), true},
		"later, but with more kept":  {sample(time.Minute, 0), sample(time.Second, 1), false},
		"sooner, but with less kept": {sample(time.Second, 1), sample(time.Minute, 0), true},
	} {
		if got := byMedians(test.build, test.release); got != test.isWorse {
			t.Errorf("%s: worse is %v", name, got)
		}
	}
}

func TestComparisonOfAllRunsTellsChanceFromADifference(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		build, release []outcome
		isWorse        bool
	}{
		"one run of each":           {sample(0, 7), sample(0, 1), true},
		"always more":               {sample(0, 7, 8, 5), sample(0, 1, 3, 0), true},
		"always later":              {sample(time.Minute, 1, 1, 1), sample(time.Second, 1, 1, 1), true},
		"a good run of this build":  {sample(0, 7, 1, 7), sample(0, 1, 1, 1), false},
		"a bad run of the release":  {sample(0, 7, 7, 7), sample(0, 1, 7, 1), false},
		"both are good or bad runs": {sample(0, 7, 1, 7), sample(0, 1, 7, 1), false},
	} {
		if got := byAllRuns(test.build, test.release); got != test.isWorse {
			t.Errorf("%s: worse is %v", name, got)
		}
	}
}
