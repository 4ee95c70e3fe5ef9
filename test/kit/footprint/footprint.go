package footprint

import (
	"runtime"
	"testing"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// Check creates copies of an object, and fails unless their charge is within a factor of two of the heap's growth. The
// calling test must not be parallel. It is skipped under the race detector.
func Check(t *testing.T, name string, copies int, create func(*budget.Account) (any, error)) {
	t.Helper()
	if !testsize.MeasuresMemory() {
		t.Skip("measures memory: tested without the race detector")
	}
	var budgets budget.Table
	objects := make([]any, 0, copies+1)
	add := func(account string) {
		object, err := create(budgets.Of(account))
		if err != nil {
			t.Fatalf("%.60s: %v", name, err)
		}
		objects = append(objects, object)
	}
	add("first") // it also builds what all copies share
	before := liveHeap()
	for range copies {
		add("measured")
	}
	used := (liveHeap() - before) / int64(copies)
	charged := budgets.Usage()["measured"].Memory / int64(copies)
	runtime.KeepAlive(objects)
	t.Logf("%.60s: %d bytes are used, and %d charged", name, used, charged)
	if charged > 2*used || used > 2*charged {
		t.Fail()
	}
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its objects through one collection
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
