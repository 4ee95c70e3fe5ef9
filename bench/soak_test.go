package main

import (
	"io"
	"slices"
	"strings"
	"testing"
)

func TestSoakRunsEveryTask(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("SKIPPED, NOTHING WAS RUN: -short leaves out what has to build trellis")
	}
	o, err := parseOptions([]string{"-soak", "2s"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	err = benchSoak(t.Context(), o, builtTrellis(t), t.TempDir(), &out, io.Discard)
	if err != nil && strings.Count(err.Error(), "grows") <= strings.Count(err.Error(), "\n") { // so soon, use may grow
		t.Fatal(err)
	}
	for _, want := range []string{"private memory of s2", "descriptors of s0", "disk of s1", "change the leader"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the result lacks %q:\n%s", want, out.String())
		}
	}
}

func TestSoakFailsOnlyForGrowthInTheSecondHalf(t *testing.T) {
	t.Parallel()
	for grows, series := range map[bool][]float64{false: {1e8, 5e8, 9e8, 9.5e8}, true: {1e8, 1e8, 1e8, 1.2e8}} {
		_, err := soakTable(slices.Repeat([][][]float64{{series}}, len(resources())))
		if (err != nil) != grows {
			t.Errorf("%v: %v", series, err)
		}
	}
}
