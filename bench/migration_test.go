package main

import (
	"io"
	"os/exec"
	"strings"
	"testing"
)

func TestMigrationSuiteMeasuresItsFloors(t *testing.T) {
	if testing.Short() {
		t.Skip("SKIPPED, NOTHING WAS RUN: -short leaves out what has to build the servers")
	}
	if _, err := exec.LookPath("nats"); err != nil {
		t.Skip("NOT TESTED: the nats command is not installed")
	}
	t.Parallel()
	o, err := parseOptions(strings.Fields("-migrate -rounds 1 -size 0.001 -skip replicated|64"), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	o.trellis = builtTrellis(t).path
	var table strings.Builder
	if err := bench(t.Context(), o, &table, io.Discard); err != nil {
		t.Fatal(err)
	}
	for _, name := range append(o.names(), "memory of back with 1 GB") {
		if !strings.Contains(table.String(), name) {
			t.Errorf("the table lacks %q:\n%s", name, &table)
		}
	}
}
