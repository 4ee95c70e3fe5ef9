package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestGrownModuleHasItsSizeInCode(t *testing.T) {
	t.Parallel()
	const size = 50_000
	path := filepath.Join(t.TempDir(), "grown.wasm")
	if err := writeGrownModule(path, size); err != nil {
		t.Fatal(err)
	}
	module, err := os.ReadFile(path)
	if err != nil || len(module) < size || len(module) > size+20_000 {
		t.Fatalf("%d bytes, %v", len(module), err)
	}
	if _, err := (deploySuite{}).compileInWazero(t.Context(), path); err != nil {
		t.Error(err)
	}
}

func TestDeploymentSuiteMeasuresItsFloors(t *testing.T) {
	if testing.Short() {
		t.Skip("SKIPPED, NOTHING WAS RUN: -short leaves out what has to build the servers")
	}
	t.Parallel()
	o, err := parseOptions(strings.Fields("-deploy -rounds 1 -time 5ms -warmup 0 -size 0.02 -skip wazero"), io.Discard)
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
