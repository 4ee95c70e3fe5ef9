package main

import (
	"io"
	"strings"
	"testing"
)

func TestMemorySuiteMeasuresItsRows(t *testing.T) {
	if testing.Short() {
		t.Skip("SKIPPED, NOTHING WAS RUN: -short leaves out what has to build the servers")
	}
	t.Parallel()
	for _, name := range []string{"TLS", "script", "replicated", "million"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o, err := parseOptions(strings.Fields("-memory -rounds 1 -size 0.01 -run "+name), io.Discard)
			if err != nil {
				t.Fatal(err)
			}
			o.trellis = builtTrellis(t).path
			var table strings.Builder
			if err := bench(t.Context(), o, &table, io.Discard); err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(table.String(), "\n"+o.names()[0]) {
				t.Errorf("no row in\n%s", &table)
			}
		})
	}
}
