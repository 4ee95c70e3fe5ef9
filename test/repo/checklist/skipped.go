package main

import (
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

// tierVariable matches the variables that add tests to a run.
var tierVariable = regexp.MustCompile(`TRELLIS_(TEST_EXTENDED|TOOLCHAINS|INTEROP|DEPLOY)\b`)

// canDoMore reports whether a test's message says that it lacked a tool, or a variable that is set now.
func canDoMore(message string) bool {
	return strings.Contains(message, "NOT TESTED") || os.Getenv(tierVariable.FindString(message)) != ""
}

// printRemaining writes a line for each package in the given go test -json files that has tests which can do more now.
// It has the package's import path, and a pattern for -run that selects those tests.
func printRemaining(paths []string, w io.Writer) error {
	patterns := make(map[string][]string) // by package
	for _, path := range paths {
		err := eachEvent(path, func(e event) {
			if e.Test != "" && causeLine.MatchString(e.Output) && canDoMore(e.Output) {
				patterns[e.Package] = append(patterns[e.Package], runPattern(e.Test))
			}
		})
		if err != nil {
			return err
		}
	}
	for _, pkg := range slices.Sorted(maps.Keys(patterns)) {
		slices.Sort(patterns[pkg])
		fmt.Fprintln(w, pkg, strings.Join(slices.Compact(patterns[pkg]), "|"))
	}
	return nil
}

// runPattern selects one test with its subtests.
func runPattern(test string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
}

// printSkipped lists the tests that no run in the given go test -json files has completed, each with its last reason.
func printSkipped(paths []string, w io.Writer) error {
	outcomes := make(map[string]outcome) // by package and test
	reasons := make(map[string]string)
	for _, path := range paths {
		err := eachEvent(path, func(e event) {
			key := strings.TrimPrefix(e.Package, modulePrefix) + " " + e.Test
			switch {
			case e.Test == "":
			case causeLine.MatchString(e.Output):
				reasons[key] = strings.TrimSpace(causeLine.ReplaceAllString(e.Output, ""))
			default:
				outcomes[key] = max(outcomes[key], e.outcome())
			}
		})
		if err != nil {
			return err
		}
	}
	for _, key := range slices.Sorted(maps.Keys(outcomes)) {
		if outcomes[key] == skipped {
			fmt.Fprintf(w, "%s\t%s\n", key, reasons[key])
		}
	}
	return nil
}
