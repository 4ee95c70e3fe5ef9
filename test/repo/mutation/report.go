package main

import (
	"fmt"
	"io"
	"path/filepath"
)

// outcome is what the tests have made of a bug. A later value replaces an earlier one.
type outcome uint8

const (
	notReached outcome = iota // no test runs the changed code
	survived
	timedOut
	found
	notCompiled
)

func (o outcome) String() string {
	return [...]string{
		notReached: "SURVIVED, not reached", survived: "SURVIVED", timedOut: "timed out", found: "found",
		notCompiled: "does not compile",
	}[o]
}

func (o outcome) isSurvivor() bool { return o <= survived }

// report lists the bugs that no test has failed on, and returns the percentage of those that compile that was found.
func report(w io.Writer, targets []*target) (percent int) {
	allFound, allCounted := 0, 0
	for _, p := range targets {
		detected, counted := 0, 0
		for _, b := range p.bugs {
			if b.outcome != found {
				file := p.argument + "/" + filepath.Base(b.file)
				fmt.Fprintf(w, "%s: %s:%d: %s\n", b.outcome, file, b.firstLine, b.change)
			}
			if b.outcome == found || b.outcome == timedOut {
				detected++
			}
			if b.outcome != notCompiled {
				counted++
			}
		}
		fmt.Fprintf(w, "%s: found %d of %d\n", p.argument, detected, counted)
		allFound += detected
		allCounted += counted
	}
	percent = 100 * allFound / max(allCounted, 1)
	fmt.Fprintf(w, "in all: found %d of %d, %d %%\n", allFound, allCounted, percent)
	return percent
}
