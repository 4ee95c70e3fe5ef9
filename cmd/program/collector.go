package program

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/memlimit"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/server/node"
)

// spareHeap is the heap growth, in bytes, that tuneGC allows on top of the scannable heap.
const spareHeap = 16 << 20

// tuneGC sets GOGC from the scannable part of the heap, after every collection. By default the heap may grow by the
// size of all live data. But the cost of a collection depends on the data with pointers, and streams hold little of
// that, so the heap may grow by only that part. tuneGC also reports the live heap to the memory budget. With fixed, it
// does only that.
func tuneGC(fixed bool) {
	at := defaultGCPercent
	var collected func(*gcSentinel)
	collected = func(*gcSentinel) {
		runtime.SetFinalizer(new(gcSentinel), collected)
		values := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
		metrics.Read(values)
		budget.SetLiveHeap(int64(values[0].Value.Uint64()))
		if fixed {
			return
		}
		next := gcPercent(values[0].Value.Uint64(), values[1].Value.Uint64())
		if next < at-minGCPercentChange || next > at+minGCPercentChange || next == defaultGCPercent && at != next {
			at = next
			debug.SetGCPercent(at)
		}
	}
	runtime.SetFinalizer(new(gcSentinel), collected)
}

// gcSentinel is an object whose finalizer runs after the next collection. The pointer keeps it out of the tiny
// allocator, which could delay that.
type gcSentinel struct{ _ *byte }

const (
	defaultGCPercent   = 100 // the runtime's default
	minGCPercentChange = 5   // a smaller change is not worth a stop-the-world pause
)

// gcPercent returns GOGC for a heap with the given live and scannable bytes.
func gcPercent(live, scanned uint64) int {
	if scanned+spareHeap >= live {
		return defaultGCPercent
	}
	return int(defaultGCPercent * (scanned + spareHeap) / live)
}

// memoryLimitComponent makes the garbage collector keep the process within the server's memory.
func memoryLimitComponent() module.Component {
	return module.Component{
		Name: "memory limit",
		Start: func(_ context.Context, o *config.Options) error {
			memlimit.Apply(node.MemoryLimit(o))
			return nil
		},
		Prepare: func(_ context.Context, _, next *config.Options) (config.Change, error) {
			return module.OnCommit(func() { memlimit.Apply(node.MemoryLimit(next)) }), nil
		},
	}
}

// smallHeap is the heap size, in bytes, below which returning memory after the start is not worth a collection.
const smallHeap = 32 << 20

// heapComponent returns to the operating system the memory that was needed only to load the streams. The runtime
// would keep it for a heap that grows as large again.
func heapComponent() module.Component {
	return module.Component{
		Name:    "heap",
		Enabled: func(o *config.Options) bool { return o.JetStream != nil && o.JetStream.Enabled },
		Ready:   func(*config.Options) { go returnMemory() },
	}
}

func returnMemory() {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	if m.HeapSys-m.HeapReleased > smallHeap {
		debug.FreeOSMemory()
	}
}
