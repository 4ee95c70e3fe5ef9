package main

import (
	"cmp"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
)

const (
	slowestCount = 10
	modulePrefix = "github.com/trellismq/trellis/"
)

// printSlowest lists the packages whose tests took longest in the given go test -json files. Each line also names the
// file, because a package can be tested in several runs.
func printSlowest(paths []string, w io.Writer) error {
	type timing struct {
		run, pkg string
		seconds  float64
	}
	var timings []timing
	for _, path := range paths {
		run := strings.TrimSuffix(filepath.Base(path), ".json")
		err := eachEvent(path, func(e event) {
			if e.Test == "" && (e.Action == "pass" || e.Action == "fail") {
				timings = append(timings, timing{run, strings.TrimPrefix(e.Package, modulePrefix), e.Elapsed})
			}
		})
		if err != nil {
			return err
		}
	}
	slices.SortStableFunc(timings, func(a, b timing) int { return cmp.Compare(b.seconds, a.seconds) })
	for _, t := range timings[:min(len(timings), slowestCount)] {
		fmt.Fprintf(w, "%7.1f s  %s (%s)\n", t.seconds, t.pkg, t.run)
	}
	return nil
}
