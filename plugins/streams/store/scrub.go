package store

import (
	"context"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/storage"
)

// Scrub is the progress of a store's background verification.
type Scrub struct {
	Passes  uint64    // completed passes over the whole store
	Bytes   uint64    // bytes read in all passes
	Damaged uint64    // damage reports in all passes
	Last    time.Time // end of the last pass, zero if there was none
}

const (
	scrubSlice = 1 << 20        // bytes read at a time
	scrubPause = 24 * time.Hour // between two passes
)

// scrubber repeatedly verifies a whole store at a limited rate, to find damage before the data is needed. Its goroutine
// runs until stop is called.
type scrubber struct {
	store  *Store
	rate   int64 // bytes per second
	cancel context.CancelFunc
	ended  chan struct{}

	mu    sync.Mutex
	stats Scrub
}

// startScrubber starts a scrubber. It returns nil if the rate is 0 or the store is not persistent.
func startScrubber(s *Store, rate int64) *scrubber {
	if rate <= 0 || s.description.Capabilities&storage.Persistent == 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	scrub := &scrubber{store: s, rate: rate, cancel: cancel, ended: make(chan struct{})}
	go scrub.run(ctx)
	return scrub
}

func (c *scrubber) stop() {
	c.cancel()
	<-c.ended
}

func (c *scrubber) progress() Scrub {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stats
}

func (c *scrubber) run(ctx context.Context) {
	defer close(c.ended)
	var cursor []byte
	for wait.SleepOn(ctx, c.store.clock, time.Duration(scrubSlice*int64(time.Second)/c.rate)) {
		slice, err := c.store.Check(ctx, cursor, scrubSlice)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			c.store.log.Error("Storage could not be verified", "store", c.store.name, "error", err)
		}
		for i := range slice.Damage {
			c.store.log.Error("Storage is damaged", "store", c.store.name,
				"error", &storage.DamageError{Damage: slice.Damage[i]})
		}
		cursor = slice.Cursor
		c.mu.Lock()
		c.stats.Bytes += uint64(slice.Bytes)
		c.stats.Damaged += uint64(len(slice.Damage))
		if cursor == nil {
			c.stats.Passes++
			c.stats.Last = c.store.clock.Now()
		}
		c.mu.Unlock()
		if cursor == nil && !wait.SleepOn(ctx, c.store.clock, scrubPause) {
			return
		}
	}
}
