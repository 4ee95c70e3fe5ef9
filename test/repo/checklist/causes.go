package main

import (
	"fmt"
	"io"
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
	for _, path := range paths {
		causes := make(map[string][]string) // by package and test
		err := eachEvent(path, func(e event) {
			key := strings.TrimPrefix(e.Package, modulePrefix) + " " + e.Test
			switch {
			case e.Action == "output" && causeLine.MatchString(e.Output):
				causes[key] = append(causes[key], strings.TrimSpace(e.Output))
			case e.Action == "fail" && len(causes[key]) > 0:
				lines := causes[key]
				fmt.Fprintf(w, "%s (%.0f s)\n", key, e.Elapsed)
				for _, line := range lines[max(len(lines)-maxCauses, 0):] {
					fmt.Fprintf(w, "    %.300s\n", line)
				}
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}
