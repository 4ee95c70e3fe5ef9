package main

import (
	"io"
	"os"
	"strings"
	"testing"
)

func TestGrownModuleHasItsSizeInCode(t *testing.T) {
	t.Parallel()
	small, err := os.ReadFile(stampModule)
	if err != nil {
		t.Fatal(err)
	}
	const size = 50_000
	module, err := growModule(small, size)
	if err != nil || len(module) < size || len(module) > size+2*len(small) {
		t.Fatalf("%d bytes, %v", len(module), err)
	}
	if _, err := timeCompiling(t.Context(), module); err != nil {
		t.Error(err)
	}
}

func TestDeploymentSuiteMeasuresEveryRow(t *testing.T) {
	if testing.Short() {
		t.Skip("SKIPPED, NOTHING WAS RUN: -short leaves out what has to build the servers")
	}
	t.Parallel()
	o, err := parseOptions(strings.Fields("-deploy -rounds 1 -time 5ms -warmup 0 -size 0.02"), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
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
