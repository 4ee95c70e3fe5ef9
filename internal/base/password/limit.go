package password

import (
	"context"
	"runtime"

	"github.com/trellismq/trellis/internal/base/wait"
)

// These are channels, and not a semaphore with waiters, so that servers in different synctest bubbles can share them.
var (
	processors  = make(chan struct{}, runtime.GOMAXPROCS(0))
	memoryUnits = make(chan struct{}, totalUnits)
	// reserving is held while units are collected, so that two callers cannot wait for each other's.
	reserving = make(chan struct{}, 1)
)

// reserve waits for a processor and for memory.
func reserve(ctx context.Context, memoryKiB int) (release func(), err error) {
	if err := take(ctx, reserving, 1); err != nil {
		return nil, err
	}
	defer give(reserving, 1)
	units := unitsOf(memoryKiB)
	if err := take(ctx, memoryUnits, units); err != nil {
		return nil, err
	}
	if err := take(ctx, processors, 1); err != nil {
		give(memoryUnits, units)
		return nil, err
	}
	return func() {
		collect(memoryKiB)
		give(processors, 1)
		give(memoryUnits, units)
	}, nil
}

// take occupies n places, or none.
func take(ctx context.Context, places chan struct{}, n int) error {
	for taken := range n {
		if err := wait.Take(ctx, places); err != nil {
			give(places, taken)
			return err
		}
	}
	return nil
}

func give(places chan struct{}, n int) {
	for range n {
		<-places
	}
}
