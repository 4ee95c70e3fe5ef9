package main

import (
	"io"
	"strings"
	"testing"
)

// checkSuite runs the suite that a command line selects, in parallel, and expects a row for each of its names.
func checkSuite(t *testing.T, commandLine string) {
	t.Helper()
	if testing.Short() {
		t.Skip("SKIPPED, NOTHING WAS RUN: -short leaves out what has to build the servers")
	}
	t.Parallel()
	o, err := parseOptions(strings.Fields(commandLine), io.Discard)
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
