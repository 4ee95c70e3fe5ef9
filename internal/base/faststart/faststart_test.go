package faststart

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
)

func percent() uint64 {
	samples := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64()
}

func TestTheOrdinaryPaceReturnsUnlessTheProgramSetItsOwn(t *testing.T) {
	for os.Getenv("GOGC") == "" && percent() != 100 {
		runtime.Gosched()
	}
	defer debug.SetGCPercent(debug.SetGCPercent(50))
	restore(100)
	if got := percent(); got != 50 {
		t.Errorf("the program set 50 %%, and now has %d %%", got)
	}
}
