package main

import (
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"
)

func TestClusterSuiteMeasuresEveryRow(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("SKIPPED, NOTHING WAS RUN: -short leaves out what has to build trellis")
	}
	trellis := builtTrellis(t)
	o, err := parseOptions([]string{"-cluster", "-size", "0.002", "-tenth=false", "-time", "10ms"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	for _, trial := range trials() {
		t.Run(trial.rows[0].name, func(t *testing.T) {
			t.Parallel()
			trial.roundTrip /= 20
			rows, err := clusterRun{o, []program{trellis}, t.TempDir(), io.Discard}.compare(t.Context(), trial)
			if errors.Is(err, errNoBlockDevice) {
				t.Skip("NOT TESTED: bytes written, because temporary files are on no block device")
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range rows {
				mayBeZero := r.limit > 0 || r.unit == occurrences || r.name == "empty cluster: packets"
				if got := r.figures[1][0]; len(got) != 1 || !(got[0] > 0 || mayBeZero && got[0] == 0) {
					t.Errorf("%s: %v", r.name, got)
				}
			}
		})
	}
}

func TestClusterTableMarksMissedFloors(t *testing.T) {
	t.Parallel()
	cost, rate, limited := target{floor: 2}, target{floor: 2, higher: true}, target{limit: 10}
	for _, test := range []struct {
		target      target
		first       string
		tenth, full float64 // of Trellis; the first program's figures are 1
		want        string
	}{
		{cost, natsName, 1, 2, ""},
		{cost, natsName, 3, 2, "MISSED: a tenth"},
		{cost, natsName, nan, 3, "MISSED: full size"},
		{cost, trellisName, 3, 3, ""},
		{rate, natsName, 3, 2, ""},
		{rate, natsName, 1, 1, "MISSED: a tenth, full size"},
		{limited, natsName, 10, 11, "MISSED: full size"},
		{target{}, natsName, 10, 11, ""},
	} {
		row := clusterRow{target: test.target, figures: [2][][]float64{{{1}, {test.tenth}}, {{1}, {test.full}}}}
		table := clusterTable{programs: []program{{name: test.first}, {name: trellisName}}, rows: []clusterRow{row}}
		if line := table.cells()[1]; line[len(line)-1] != test.want {
			t.Errorf("%q, want the verdict %q", line, test.want)
		}
	}
}

func TestProxyDelaysBothDirections(t *testing.T) {
	t.Parallel()
	const delay = 20 * time.Millisecond
	echo, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer echo.Close()
	go func() {
		if c, err := echo.Accept(); err == nil {
			defer c.Close()
			_, _ = io.CopyN(c, c, 4)
		}
	}()
	var nanoseconds atomic.Int64
	nanoseconds.Store(int64(delay))
	addr, err := startProxy(t.Context(), echo.Addr().(*net.TCPAddr).AddrPort(), &nanoseconds)
	if err != nil {
		t.Fatal(err)
	}
	c, err := net.Dial("tcp", addr.String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	start := time.Now()
	if _, err := c.Write([]byte("ping")); err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(c)
	if took := time.Since(start); err != nil || string(got) != "ping" || took < 2*delay {
		t.Errorf("got %q after %v, %v", got, took, err)
	}
}

func TestKernelCountersThatCannotBeReadAreErrors(t *testing.T) {
	t.Parallel()
	if got, err := counterAt("  12 34\t56\n", 2); got != 56 || err != nil {
		t.Errorf("got %v, %v", got, err)
	}
	for _, line := range []string{"", "unknown", "1 2", "1 2 x"} {
		if _, err := counterAt(line, 2); err == nil {
			t.Errorf("%q was read without an error", line)
		}
	}
}
