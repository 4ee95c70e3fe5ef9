package wasm

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/test/kit/costly"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// peakOf returns by how many bytes the live heap and the stacks grow during work. No other test may run meanwhile.
func peakOf(work func()) int64 {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	read := func() int64 {
		metrics.Read(samples)
		return int64(samples[0].Value.Uint64() + samples[1].Value.Uint64())
	}
	debug.FreeOSMemory()
	defer debug.SetGCPercent(debug.SetGCPercent(20))
	before, peak := read(), int64(0)
	done := make(chan struct{})
	go func() {
		defer close(done)
		work()
	}()
	for {
		select {
		case <-done:
			return max(peak, read()) - before
		case <-time.After(time.Millisecond):
			peak = max(peak, read())
		}
	}
}

// largestAdmitted returns the size of the largest module of a shape that a payer may compile, to within a fifth.
func largestAdmitted(shape costly.Shape, payer budget.Payer) int {
	for n := 5; ; n += n / 5 {
		_, err := admit(shape.Module(n+n/5), payer)
		if err != nil {
			return n
		}
	}
}

//nolint:paralleltest // it measures the heap
func TestCompilingTakesNoMoreMemoryThanEstimated(t *testing.T) {
	var budgets budget.Table
	budgets.SetLimits(func(string) budget.Limits { return budget.Limits{Memory: testsize.Pick[int64](1<<20, 32<<20)} })
	for _, shape := range costly.Shapes {
		t.Run(shape.Name, func(t *testing.T) {
			payer := budget.Payer{Account: budgets.Of(shape.Name)}
			n := largestAdmitted(shape, payer)
			_, err := admit(shape.Module(10*n), payer)
			if err == nil || !strings.Contains(err.Error(), "budgets.max_memory") {
				t.Errorf("size %d: got %v, want a refusal", 10*n, err)
			}
			payer.Committed = true // the compiled code may exceed what is left
			expectWithinEstimate(budget.With(t.Context(), payer), t, shape.Module(n))
		})
	}
}

// expectWithinEstimate judges by the lowest of up to five measurements. Garbage that is allocated while the collector
// marks counts as live, so a stalled collector inflates a measurement. An estimate that is too low fails them all.
func expectWithinEstimate(ctx context.Context, t *testing.T, module []byte) {
	const noise = 1 << 20
	for range 5 {
		used, estimated := measureCompilation(ctx, t, module)
		t.Logf("%d KiB are used, and %d estimated", used>>10, estimated>>10)
		if used <= estimated+noise || !testsize.MeasuresMemory() {
			return
		}
	}
	t.Error("the estimate is too low")
}

func measureCompilation(ctx context.Context, t *testing.T, module []byte) (used, estimated int64) {
	var g *guest
	var p *program
	var err error
	peak := peakOf(func() {
		g, err = newGuest(ctx, &artefact.Artefact{Name: "test"}, module, artefact.Sum{})
		if err == nil {
			p, err = g.compile(ctx)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	defer p.close(ctx) //nolint:errcheck // it has no instance
	code, known := codeSize(p.module)
	if !known && !isInterpreted(p.module) {
		t.Fatal("the size of the machine code is unknown in this version of wazero")
	}
	return peak + code, g.cost.Peak()
}
