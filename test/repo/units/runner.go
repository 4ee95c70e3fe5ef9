package main

import (
	"cmp"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"time"
)

// runner runs units, and records their results.
type runner struct {
	units        []unit
	commit, tree string
	logs         string // a folder
	output       io.Writer
	execute      func(u unit, seed int64) (cpu time.Duration, err error)

	deadline time.Time // no unit starts after it; zero for none
	record   record
	finished []finishedUnit // in this run
}

type finishedUnit struct {
	name string
	result
}

func (r *runner) recordPath() string { return filepath.Join(r.logs, "record.json") }

func (r *runner) timeIsUp() bool { return !r.deadline.IsZero() && !time.Now().Before(r.deadline) }

func (r *runner) runEach(units []unit) error {
	for _, u := range units {
		if r.timeIsUp() {
			return nil
		}
		if err := r.runUnit(u); err != nil {
			return fmt.Errorf("recording %s: %w", u.name(), err)
		}
	}
	return nil
}

// runSearches runs each search once. With a deadline, it repeats those that pass until then.
func (r *runner) runSearches(searches []unit) error {
	for len(searches) > 0 && !r.timeIsUp() {
		err := r.runEach(r.record.byUrgency(searches))
		if err != nil || r.deadline.IsZero() {
			return err
		}
		searches = filter(searches, func(u unit) bool { return r.record[u.name()].Outcome == passed })
	}
	return nil
}

// runUnit returns an error only if it cannot record the result.
func (r *runner) runUnit(u unit) (err error) {
	fmt.Fprintf(r.output, "\n===== %s =====\n", u.name())
	began, last := time.Now(), r.record[u.name()]
	now := result{Commit: r.commit, Tree: r.tree, Outcome: passed}
	if u.tier == search {
		now.Seed = cmp.Or(last.NextSeed, began.UnixMilli()) // so that machines search different seeds
		now.NextSeed = now.Seed
		now.Searched = last.Searched
	}
	cpu, failure := r.execute(u, now.Seed)
	now.Ended = time.Now()
	now.Seconds = int(now.Ended.Sub(began).Seconds())
	now.CPUSeconds = int(cpu.Seconds())
	switch {
	case failure != nil:
		now.Outcome = failed
		fmt.Fprintln(r.output, failure)
	case u.tier == search:
		now.NextSeed += u.seeds()
		now.Searched += u.seeds()
	}
	done := finishedUnit{u.name(), now}
	r.finished = append(r.finished, done)
	fmt.Fprintln(r.output, "-----", done)
	r.record, err = addResult(r.recordPath(), u.name(), now)
	return err
}

// executeScript runs a unit through .ci/unit.
func (r *runner) executeScript(u unit, seed int64) (time.Duration, error) {
	command := exec.Command("bash", ".ci/unit", filepath.Join(r.logs, u.name()), string(u.tier), u.mode, u.tools,
		fmt.Sprint(u.shard), fmt.Sprint(u.shards), fmt.Sprint(seed), u.command)
	command.Stdout = r.output
	command.Stderr = r.output
	err := command.Run()
	if command.ProcessState == nil {
		return 0, err
	}
	return command.ProcessState.UserTime() + command.ProcessState.SystemTime(), err
}
