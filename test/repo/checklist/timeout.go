package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// maxTimeoutFrames is the number of frames that is printed for a package that has timed out.
const maxTimeoutFrames = 60

// timeout collects what a package prints when it runs out of time. Its tests get no result then, so nothing else
// says which of them hung.
type timeout struct {
	checkout string   // the repository's folder
	running  []string // names of tests
	frames   []string // distinct, and only those in this repository
}

func startsTimeout(line string) bool { return strings.HasPrefix(line, "panic: test timed out") }

func (t *timeout) read(line string) {
	line = strings.Replace(line, "\t"+t.checkout+"/", "\t"+modulePrefix, 1) // as with -trimpath
	fields := strings.Fields(line)
	switch {
	case len(fields) == 0:
	case strings.HasPrefix(line, "\t\t"):
		t.running = append(t.running, fields[0])
	case strings.HasPrefix(line, "\t"+modulePrefix):
		frame := strings.TrimPrefix(fields[0], modulePrefix)
		if len(t.frames) < maxTimeoutFrames && !slices.Contains(t.frames, frame) {
			t.frames = append(t.frames, frame)
		}
	}
}

// print writes the tests that were running with their last messages, and where the goroutines stood.
func (t *timeout) print(w io.Writer, pkg string, causes map[string][]string) {
	for _, test := range t.running {
		fmt.Fprintf(w, "%s %s (timed out)\n", pkg, test)
		printLast(w, causes[pkg+" "+test])
	}
	for _, frame := range t.frames {
		fmt.Fprintf(w, "    at %s\n", frame)
	}
}
