package program

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/memlimit"
	"github.com/trellismq/trellis/internal/node"
	"github.com/trellismq/trellis/plugins/module"
)

// spareHeap is how many bytes of garbage the collector leaves at least, before it collects again.
const spareHeap = 16 << 20

// paceCollector has garbage take as much memory as is worth it, from now on. The runtime lets it take as much as everything in use does. But collecting costs
// what there is to look through for pointers, and that is little of what streams have: names and numbers. So it is this part alone that garbage may equal.
// It also reports the size of the heap to the memory budget. With fixed, it does only that.
func paceCollector(fixed bool) {
	at := ordinaryPace
	var collected func(*collection)
	collected = func(*collection) {
		runtime.SetFinalizer(new(collection), collected)
		values := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
		metrics.Read(values)
		budget.SetLiveHeap(int64(values[0].Value.Uint64()))
		if fixed {
			return
		}
		next := pace(values[0].Value.Uint64(), values[1].Value.Uint64())
		if next < at-closePace || next > at+closePace || next == ordinaryPace && at != next {
			at = next
			debug.SetGCPercent(at)
		}
	}
	runtime.SetFinalizer(new(collection), collected)
}

// collection is found to be garbage by the next run of the collector. The pointer gives it a place of its own in the heap.
type collection struct{ _ *byte }

const (
	ordinaryPace = 100 // what the runtime begins with
	closePace    = 5   // changes that small are not worth stopping for
)

// pace is how much garbage there may be, in per cent of a heap with so many bytes in use, of which so many have to be looked through.
func pace(live, scanned uint64) int {
	if scanned+spareHeap >= live {
		return ordinaryPace
	}
	return int(ordinaryPace * (scanned + spareHeap) / live)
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
