package main

import (
	"io"
	"strings"
	"testing"
)

func TestConsumerSuiteMeasuresEveryRow(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("SKIPPED, NOTHING WAS RUN: -short leaves out what has to build trellis")
	}
	o, err := parseOptions([]string{"-consumers", "-size", "0.005", "-rounds", "1"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	o.trellis = builtTrellis(t).path
	var out strings.Builder
	if err := bench(t.Context(), o, &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	for _, r := range selectionRows() {
		if !strings.Contains(out.String(), r.name) {
			t.Errorf("no row %q in\n%s", r.name, out.String())
		}
	}
}
