package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// event is a line of go test -json.
type event struct {
	Action  string
	Package string
	Test    string // names of a test and its subtests, separated by slashes; empty: the package itself
	Output  string
}

// absence is what a failed test says when it asked for a part that trellis does not have yet.
var absence = regexp.MustCompile(`trellis has no ([a-z]+)`)

// tally counts the tests of a package; subtests belong to the test that runs them.
type tally struct {
	passed, failed, skipped int
	absent                  map[string][]string // tests that need what trellis does not have, by what it is

	output   map[string]string
	failures []string        // tests and subtests
	broken   map[string]bool // tests that failed for another reason than an absence
}

// report reads what go test -json writes, shows why tests failed and a sum for each package, and returns how many tests failed.
func report(events io.Reader) (failed int, err error) {
	t, packages := newTally(), 0
	for lines := json.NewDecoder(events); ; {
		var e event
		if err := lines.Decode(&e); errors.Is(err, io.EOF) && packages > 0 {
			return failed, nil
		} else if err != nil {
			return failed, err
		}
		switch {
		case e.Action == "output":
			t.output[e.Test] += e.Output
		case e.Action == "build-output":
			fmt.Print(e.Output)
		case e.Test != "":
			t.add(e)
		case e.Action == "pass", e.Action == "fail", e.Action == "skip":
			if e.Action == "fail" && t.failed == 0 && len(t.absent) == 0 {
				t.failed++
				fmt.Print(t.output[""])
			}
			fmt.Printf("%s: %s\n", e.Package, t)
			failed, packages = failed+t.failed, packages+1
			t = newTally()
		}
	}
}

func newTally() *tally {
	return &tally{absent: map[string][]string{}, output: map[string]string{}, broken: map[string]bool{}}
}

// add counts a test that has ended. Subtests end before the test that runs them.
func (t *tally) add(e event) {
	test, _, sub := strings.Cut(e.Test, "/")
	switch e.Action {
	case "pass":
		if !sub {
			t.passed++
		}
	case "skip":
		if !sub {
			t.skipped++
			fmt.Print(t.output[test])
		}
	case "fail":
		t.explain(e.Test, test)
		if !sub && t.broken[test] {
			t.failed++
		}
	}
}

// explain finds out why something within a test failed. What only failed because of a subtest has no reason of its own.
func (t *tally) explain(name, test string) {
	below := slices.ContainsFunc(t.failures, func(other string) bool { return strings.HasPrefix(other, name+"/") })
	t.failures = append(t.failures, name)
	if below {
		return
	}
	if missing := absence.FindStringSubmatch(t.output[name]); missing != nil {
		t.absent[missing[1]] = append(t.absent[missing[1]], name)
		return
	}
	t.broken[test] = true
	fmt.Print(t.output[name])
}

func (t *tally) String() string {
	text := fmt.Sprintf("%d passed, %d failed, %d skipped by themselves", t.passed, t.failed, t.skipped)
	for _, part := range slices.Sorted(maps.Keys(t.absent)) {
		text += fmt.Sprintf("\n  need %s: %s", part, strings.Join(t.absent[part], " "))
	}
	return text
}
