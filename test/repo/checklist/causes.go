package main

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
)

// maxCauses is the number of messages that is printed for one test.
const maxCauses = 6

// causeLine matches the first line of a test's message, and of a panic.
var causeLine = regexp.MustCompile(`^(\s+\w+\.go:\d+: |panic: )`)

// printCauses lists the failed tests in the given go test -json files, each with the first lines of its last messages.
// In the full output, these are followed by pages of server logs.
func printCauses(paths []string, w io.Writer) error {
	checkout, err := os.Getwd()
	if err != nil {
		return err
	}
	var races firstRace
	for _, path := range paths {
		causes := make(map[string][]string)   // by package and test
		timeouts := make(map[string]*timeout) // by package
		err := eachEvent(path, func(e event) {
			pkg := strings.TrimPrefix(e.Package, modulePrefix)
			key := pkg + " " + e.Test
			switch {
			case e.Action == "output" && startsTimeout(e.Output):
				timeouts[pkg] = &timeout{checkout: checkout}
			case e.Action == "output" && timeouts[pkg] != nil:
				timeouts[pkg].read(e.Output)
			case e.Action == "fail" && e.Test == "" && timeouts[pkg] != nil:
				timeouts[pkg].print(w, pkg, causes)
			case e.Action == "output" && causeLine.MatchString(e.Output):
				causes[key] = append(causes[key], strings.TrimSpace(e.Output))
			case e.Action == "output":
				races.read(e.Package, e.Output)
			case e.Action == "fail" && len(causes[key]) > 0:
				fmt.Fprintf(w, "%s (%.0f s)\n", key, e.Elapsed)
				printLast(w, causes[key])
			}
		})
		if err != nil {
			return err
		}
	}
	_, err = io.WriteString(w, strings.Join(races.lines, ""))
	return err
}

func printLast(w io.Writer, messages []string) {
	for _, line := range messages[max(len(messages)-maxCauses, 0):] {
		fmt.Fprintf(w, "    %.300s\n", line)
	}
}

// maxRaceFrames is the number of frames that is printed for each access of a data race.
const maxRaceFrames = 6

// firstRace collects the two accesses of the first report of the race detector. A rare race is hard to find again.
type firstRace struct {
	pkg    string
	lines  []string
	frames int // of the current access
	ended  bool
}

func (r *firstRace) read(pkg, line string) {
	if r.pkg == "" && strings.Contains(line, "WARNING: DATA RACE") {
		r.pkg = pkg
	}
	switch {
	case r.ended || r.pkg == "" || pkg != r.pkg:
	case strings.Contains(line, "created at:"):
		r.ended = true
	case strings.Contains(line, " at 0x"):
		r.lines = append(r.lines, line)
		r.frames = 0
	case strings.Contains(line, ".go:") && r.frames < maxRaceFrames:
		r.lines = append(r.lines, line)
		r.frames++
	}
}
