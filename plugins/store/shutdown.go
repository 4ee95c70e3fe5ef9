package store

import (
	"context"
	"sync"
	"time"
)

// supervised is a driver's store whose calls wait while its plugin is down.
type supervised interface {
	// CloseIfDown makes calls fail unless the plugin responds by a time, and then returns why it is down.
	CloseIfDown(ctx context.Context, until time.Time) error
}

// StopWaitingForPlugins takes the stores offline for good whose plugins do not respond by a time. Their pending batches
// fail. Internal use: only a server that shuts down needs it.
func (s *Stores) StopWaitingForPlugins(ctx context.Context, until time.Time) {
	var waiting sync.WaitGroup
	defer waiting.Wait()
	s.mu.RLock()
	defer s.mu.RUnlock()
	for name, managed := range s.open {
		inner, isPlugin := managed.store.inner.(supervised)
		if !isPlugin {
			continue
		}
		waiting.Go(func() {
			if err := inner.CloseIfDown(ctx, until); err != nil {
				s.log.Warn("The shutdown no longer waits for a store whose plugin is down", "store", name, "error", err)
			}
		})
	}
}
