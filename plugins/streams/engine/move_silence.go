package engine

import (
	"fmt"
	"time"
)

const (
	// firstSilenceLimit is how long a locked stream waits for a target that makes no progress.
	firstSilenceLimit = 2 * time.Second
	// maxSilenceDoublings is how often that time doubles, so that a slow target is reached in the end.
	maxSilenceDoublings = 5
)

// awaitTargetLocked returns the result of calls to the target, or an error once that has been silent for too long. The
// stream can then be unlocked, and go on in its own store. The calls continue until discardTarget has waited for them,
// so they must not use what the stream's lock guards.
func (m *move) awaitTargetLocked(calls func() error) error {
	s := m.stream
	result := make(chan error, 1)
	m.targetCalls.Go(func() { result <- calls() })
	limit := firstSilenceLimit << min(s.mover.silences, maxSilenceDoublings)
	for {
		pages := m.pages.Load()
		silence := time.NewTimer(limit)
		select {
		case err := <-result:
			silence.Stop()
			return err
		case <-silence.C:
		}
		if m.pages.Load() == pages {
			s.mover.silences++
			return fmt.Errorf("store %q has not answered for %v", m.to, limit)
		}
	}
}
