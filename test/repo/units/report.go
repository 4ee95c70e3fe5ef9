package main

import (
	"fmt"
	"os"
	"path/filepath"
	"time"
)

func (f finishedUnit) String() string {
	return fmt.Sprintf("%5d s %5d s  %-20s %s", f.Seconds, f.CPUSeconds, f.name, f.Outcome)
}

// printList prints units with their last results.
func (r *runner) printList(units []unit) {
	for _, u := range units {
		last := r.record[u.name()]
		status := "has not run"
		if last.Outcome != "" {
			status = fmt.Sprintf("%s at %.8s on %s, in %d s", last.Outcome, last.Commit,
				last.Ended.Format(time.DateOnly), last.Seconds)
		}
		if last.Seed != 0 {
			status += fmt.Sprintf("; seeds passed: %d, next: %d", last.Searched, last.NextSeed)
		}
		fmt.Fprintf(r.output, "%-6s %-20s %s\n", u.tier, u.name(), status)
	}
}

func (r *runner) printRemaining() {
	remaining := r.record.byUrgency(r.record.remaining(r.units, r.tree))
	fmt.Fprintf(r.output, "\n===== units that these files have yet to pass: %d =====\n", len(remaining))
	r.printList(remaining)
}

func (r *runner) printSearches() {
	all := inTier(r.units, search)
	begun := filter(all, func(u unit) bool { return r.record[u.name()].Outcome != "" })
	fmt.Fprintf(r.output, "\n===== searches that have run: %d of %d =====\n", len(begun), len(all))
	r.printList(begun)
}

func (r *runner) printTimes() {
	fmt.Fprintf(r.output, "\n===== time of each unit =====\n%7s %7s\n", "wall", "CPU")
	total := finishedUnit{name: "in all"}
	for _, f := range r.finished {
		fmt.Fprintln(r.output, f)
		total.Seconds += f.Seconds
		total.CPUSeconds += f.CPUSeconds
	}
	fmt.Fprintln(r.output, total)
}

// printVerdict ends the output with the messages of failed tests and a count. It returns the number of failed units.
func (r *runner) printVerdict() (failures int) {
	for _, f := range r.finished {
		if f.Outcome == failed {
			failures++
			causes, _ := os.ReadFile(filepath.Join(r.logs, f.name, "causes.log")) // only failed tests leave one
			fmt.Fprintf(r.output, "\n===== failed: %s =====\n%s", f.name, causes)
		}
	}
	fmt.Fprintf(r.output, "\n%d passed, %d failed\n", len(r.finished)-failures, failures)
	return failures
}
