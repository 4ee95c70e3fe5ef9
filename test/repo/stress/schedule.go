package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
)

// minTimeout keeps a busy machine from failing a short run.
const minTimeout = time.Minute

var (
	errTimedOut = errors.New("timed out")
	errSkipped  = errors.New("skipped, or for another build tag or platform")
)

// job is some tests of one package, which run together.
type job struct {
	name    string
	changed bool // whether these are new or edited tests, and not all of the package
	maxRuns int
	run     func(timeout time.Duration) error

	runs           int // that have passed
	spent, longest time.Duration
	err            error // ends the job
}

func (j *job) runOnce(timeout time.Duration) {
	began := time.Now()
	j.err = j.run(max(timeout, minTimeout))
	j.spent += time.Since(began)
	j.longest = max(j.longest, time.Since(began))
	if j.err == nil {
		j.runs++
	}
}

// runChangedOnce gives the changed tests their first run. A slow package leaves half of the time to the later ones.
func runChangedOnce(jobs []*job, deadline time.Time) {
	changed := slices.DeleteFunc(slices.Clone(jobs), func(j *job) bool { return !j.changed })
	for i, j := range changed {
		share := time.Until(deadline)
		if share <= 0 {
			return
		}
		if i < len(changed)-1 {
			share /= 2
		}
		j.runOnce(share)
	}
}

// repeatInTurn always runs the job that has had the least time, until no further run fits before the deadline.
func repeatInTurn(jobs []*job, deadline time.Time) {
	for {
		left := time.Until(deadline)
		isOver := func(j *job) bool { return j.err != nil || j.runs >= j.maxRuns || j.longest >= left }
		open := slices.DeleteFunc(slices.Clone(jobs), isOver)
		if len(open) == 0 {
			return
		}
		next := slices.MinFunc(open, func(a, b *job) int { return cmp.Compare(a.spent, b.spent) })
		timeout := 10 * next.longest // the deadline must not end a repeated run, or it would hide one that hangs
		if next.runs == 0 {
			timeout = left / time.Duration(len(open))
		}
		next.runOnce(timeout)
	}
}

// report prints the outcome of each job. A changed test that had no time for one run counts as failed.
func report(w io.Writer, jobs []*job) (failures int) {
	for _, j := range jobs {
		lackedTime := j.runs == 0 && (j.err == nil || errors.Is(j.err, errTimedOut))
		switch {
		case lackedTime && j.changed:
			failures++
			fmt.Fprintf(w, "FAIL  %s: no run ended in time; raise -for, or name fewer folders: %v\n", j.name,
				cmp.Or(j.err, errors.New("not started")))
		case lackedTime:
			fmt.Fprintf(w, "*** NOT TESTED: %s: no run ended in its share of the time\n", j.name)
		case errors.Is(j.err, errSkipped):
			fmt.Fprintf(w, "*** NOT TESTED: %s: %v\n", j.name, j.err)
		case j.err != nil:
			failures++
			fmt.Fprintf(w, "FAIL  %s: run %d %v\n", j.name, j.runs+1, j.err)
		default:
			fmt.Fprintf(w, "ok    %s: %d runs in %.0f s\n", j.name, j.runs, j.spent.Seconds())
		}
	}
	return failures
}
