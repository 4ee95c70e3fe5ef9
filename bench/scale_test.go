package main

import (
	"io"
	"testing"
	"time"
)

// Every row gives a figure at a small size.
func TestScaleSuiteMeasuresEveryRow(t *testing.T) {
	t.Parallel()
	o, err := parseOptions([]string{"-scale"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	states := o.states()
	for i := range states {
		states[i].size = 0 // runs one step, at the size that the fill below sets
		fill := states[i].fill
		states[i].fill = func(s *site) error {
			s.size = 2 * minSize
			return fill(s)
		}
	}
	run := scaleRun{programs: []program{reference(t)}, window: 5 * time.Millisecond, dir: t.TempDir(), log: io.Discard}
	table, err := run.run(t.Context(), states)
	if err != nil {
		t.Error(err)
	}
	for _, r := range table.rows {
		if got := r.figures[1][0].value; !(got > 0) {
			t.Errorf("%s: %v", r.name, got)
		}
	}
}

func TestScaleTableMarksMissedFloors(t *testing.T) {
	t.Parallel()
	bounded, space := probe{bounded: true}, probe{unit: bytesUsed}
	for _, test := range []struct {
		probe     probe
		at1, at10 []figure // nats-server, then Trellis
		want      string
	}{
		{bounded, []figure{{1, 0}, {1, 0}}, []figure{{1, 0}, {3, 0}}, ""},
		{bounded, []figure{{1, 0}, {4, 0}}, []figure{{1, 0}, {4, 0}}, "MISSED: ratio"},
		{bounded, []figure{{1, 0}, {1, 0}}, []figure{{10, 0}, {4, 0}}, "MISSED: growth"},
		{probe{}, []figure{{1, 0}, {1, 0}}, []figure{{10, 0}, {10, 0}}, ""},
		{space, []figure{{9, 8}, {1, 8}}, []figure{{1, 8}, {8, 8}}, ""},
		{space, []figure{{1, 0}, {2048, 1024}}, []figure{{1, 0}, {1, 1024}}, "MISSED: limit 1.00 KiB"},
	} {
		table := scaleTable{programs: []program{{name: natsName}, {name: trellisName}}}
		table.rows = []scaleRow{{probe: test.probe, figures: [2][]figure{test.at1, test.at10}}}
		if line := table.cells()[1]; line[len(line)-1] != test.want {
			t.Errorf("%q, want the verdict %q", line, test.want)
		}
	}
}
