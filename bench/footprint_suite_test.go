package main

import (
	"io"
	"strings"
	"testing"
)

// The full program stands in for the small builds, which would take two more links.
func TestFootprintSuiteMeasuresItsRows(t *testing.T) {
	nats, trellis := reference(t), builtTrellis(t)
	t.Parallel()
	o, err := parseOptions(strings.Fields("-footprint -rounds 1 -time 50ms -warmup 0s -size 0.002"), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	o.nats = nats.path
	o.trellis = trellis.path
	o.baseline = trellis.path
	built := map[string]program{"trellis-core": trellis, "trellis-clustered": trellis}
	s := &footprintSuite{options: o, dir: t.TempDir(), built: built}
	rows := o.footprintRows()
	if len(rows) != 8 {
		t.Errorf("the rows are %q", o.names())
	}
	for _, row := range rows {
		figures, err := s.compare(t.Context(), row, io.Discard)
		mayBeZero := strings.HasPrefix(row.name, "idle") // such a server may not run at all in so short a time
		if err != nil || !(figures[0][0] > 0 && figures[1][0] > 0) && !mayBeZero {
			t.Errorf("%s: %v, %v", row.name, figures, err)
		}
	}
}
