package password

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"

	"github.com/trellismq/trellis/internal/base/memlimit"
)

const (
	// maxMemoryKiB is the memory of all concurrent hashes, unless that is over half of the process's limit.
	maxMemoryKiB = 256 << 10
	// totalUnits is the number of equal parts in which that memory is reserved.
	totalUnits = 256
	// Smaller hashes are left to the garbage collector's own pace.
	minCollectedKiB = 8 << 10
)

var containerLimit = sync.OnceValue(memlimit.Container)

// processLimitKiB returns the memory that the process may use. The server passes its own limit on to the runtime.
func processLimitKiB() int64 { return min(debug.SetMemoryLimit(-1), containerLimit()) >> 10 }

// checkMemory refuses a hash that would leave too little for the rest of the process, even if it ran alone.
func checkMemory(memoryKiB int) error {
	if available := processLimitKiB() / 4 * 3; int64(memoryKiB) > available {
		return fmt.Errorf("%w: it needs %d MiB, and the server's memory limit leaves %d MiB",
			ErrTooCostly, memoryKiB>>10, available>>10)
	}
	return nil
}

// unitsOf returns the units that a hash must reserve. One that exceeds the shared memory takes all, and so runs alone.
func unitsOf(memoryKiB int) int {
	shared := int(max(1, min(maxMemoryKiB, processLimitKiB()/2)))
	return min(totalUnits, (memoryKiB*totalUnits+shared-1)/shared)
}

// collect frees the memory of a finished hash, so that the next one reuses it. The libraries allocate anew for each
// hash, and faster than the collector follows. Beside a much larger heap, a collection would cost more than the hash.
func collect(memoryKiB int) {
	if memoryKiB < minCollectedKiB {
		return
	}
	scannable := []metrics.Sample{{Name: "/gc/scan/heap:bytes"}}
	metrics.Read(scannable)
	if scannable[0].Value.Uint64()>>10 <= 2*uint64(memoryKiB) {
		runtime.GC()
	}
}
