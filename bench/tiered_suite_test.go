package main

import (
	"io"
	"strings"
	"testing"
)

func TestTieredSuiteMeasuresEveryRow(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("SKIPPED, NOTHING WAS RUN: -short leaves out what has to build trellis")
	}
	o, err := parseOptions([]string{"-tiered", "-size", "0.01", "-rounds", "1", "-time", "50ms"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	o.trellis = builtTrellis(t).path
	var out strings.Builder
	if err := bench(t.Context(), o, &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	for _, r := range tieredRows() {
		if !strings.Contains(out.String(), r.name) {
			t.Errorf("no row %q in\n%s", r.name, out.String())
		}
	}
}
