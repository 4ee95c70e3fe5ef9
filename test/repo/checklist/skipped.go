package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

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
