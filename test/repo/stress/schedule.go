package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

const (
	// firstTurn is the number of tests in a job's first turn.
	firstTurn = 8
	// shortTurn is the time below which a turn is followed by one with twice as many tests.
	shortTurn = 20 * time.Second
	// firstTimeout ends a turn that hangs before its job has had a whole run to compare it with.
	firstTimeout = 15 * time.Minute
	// minTimeout keeps a busy machine from failing a short turn.
	minTimeout = time.Minute
)

var errSkipped = errors.New("skipped, or for another build tag or platform")

// job is some tests of one package. A run of all of them takes one turn, or several if they are slow.
type job struct {
	name    string
	changed bool // whether these are new or edited tests, and not all of the package
	maxRuns int
	tests   []string // without those that were skipped
	// run runs some of the tests together, and returns those that were skipped.
	run func(tests []string, timeout time.Duration) (skipped []string, err error)

	runs     int // that have passed
	passed   int // the number of tests that have passed in the current run
	turn     int // the most tests in a turn, unless that is below firstTurn
	skipped  []string
	spent    time.Duration
	firstRun time.Duration
	lastTurn time.Duration
	err      error // ends the job
}

// takeTurn runs the next tests. Only a hang ends them early, since an unfinished test proves nothing.
func (j *job) takeTurn() {
	j.turn = max(j.turn, firstTurn)
	tests := slices.Clone(j.tests[j.passed:min(j.passed+j.turn, len(j.tests))])
	began := time.Now()
	skipped, err := j.run(tests, j.timeout())
	j.lastTurn = time.Since(began)
	j.spent += j.lastTurn
	if err != nil {
		j.err = err
		return
	}
	if j.lastTurn < shortTurn && len(tests) == j.turn {
		j.turn *= 2
	}
	j.skipped = append(j.skipped, skipped...)
	j.tests = slices.DeleteFunc(j.tests, func(test string) bool { return slices.Contains(skipped, test) })
	j.passed += len(tests) - len(skipped)
	switch {
	case len(j.tests) == 0:
		j.err = errSkipped
	case j.passed == len(j.tests):
		j.endRun()
	}
}

func (j *job) timeout() time.Duration {
	if j.runs == 0 {
		return firstTimeout
	}
	return max(10*j.firstRun, minTimeout)
}

func (j *job) endRun() {
	if j.runs == 0 {
		j.firstRun = j.spent
	}
	j.runs++
	j.passed = 0
}

// runChangedOnce gives the changed tests their first run, however long that takes.
func runChangedOnce(jobs []*job) {
	for _, j := range jobs {
		for j.changed && j.runs == 0 && j.err == nil {
			j.takeTurn()
		}
	}
}

// repeatInTurn always gives a turn to the job that has had the least time, until no turn fits before the deadline.
func repeatInTurn(jobs []*job, deadline time.Time) {
	for {
		left := time.Until(deadline)
		isOver := func(j *job) bool { return j.err != nil || j.runs >= j.maxRuns || j.lastTurn >= left }
		open := slices.DeleteFunc(slices.Clone(jobs), isOver)
		if len(open) == 0 {
			return
		}
		slices.MinFunc(open, func(a, b *job) int { return cmp.Compare(a.spent, b.spent) }).takeTurn()
	}
}

// report prints the outcome of each job. It says ok only of those whose tests have all run.
func report(w io.Writer, jobs []*job) (failures int) {
	for _, j := range jobs {
		switch {
		case errors.Is(j.err, errSkipped):
			fmt.Fprintf(w, "*** NOT TESTED: %s: %v\n", j.name, j.err)
		case j.err != nil:
			failures++
			fmt.Fprintf(w, "FAIL  %s: run %d %v\n", j.name, j.runs+1, j.err)
		case j.runs == 0:
			fmt.Fprintf(w, "*** NOT TESTED: %s: %d of %d have passed once, and the others had no turn; raise -for, or "+
				"name fewer folders\n", j.name, j.passed, len(j.tests))
		default:
			fmt.Fprintf(w, "ok    %s: %d runs of %d tests in %.0f s\n", j.name, j.runs, len(j.tests), j.spent.Seconds())
			j.reportSkipped(w)
		}
	}
	return failures
}

func (j *job) reportSkipped(w io.Writer) {
	switch {
	case len(j.skipped) == 0:
	case j.changed:
		fmt.Fprintf(w, "*** NOT TESTED: %s: %s: %v\n", j.name, strings.Join(j.skipped, " "), errSkipped)
	default:
		fmt.Fprintf(w, "      %d more are skipped at the default size\n", len(j.skipped))
	}
}
