package main

import (
	"io"
	"strings"
	"testing"
)

func TestIndexSuiteMeasuresItsRows(t *testing.T) {
	if testing.Short() {
		t.Skip("SKIPPED, NOTHING WAS RUN: -short leaves out what has to build the servers")
	}
	t.Parallel()
	o, err := parseOptions(strings.Fields("-index -rounds 1 -time 5ms -size 0.0005"), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	o.trellis = builtTrellis(t).path
	var table strings.Builder
	if err := bench(t.Context(), o, &table, io.Discard); err != nil {
		t.Fatal(err)
	}
	for _, name := range o.names() {
		if !strings.Contains(table.String(), "\n"+name) {
			t.Errorf("no row %q in\n%s", name, &table)
		}
	}
}
