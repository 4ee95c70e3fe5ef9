package tiered

import (
	"context"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// gateTicks is the longest time for which a round of uploads waits for the gates of its logs.
const gateTicks = 5

// SetUploadGate implements [storage.Remote].
func (s *store) SetUploadGate(log storage.LogID, gate storage.UploadGate) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if gate == nil {
		delete(s.gates, log)
	} else {
		s.gates[log] = gate
	}
}

// KeepLocal implements [storage.Remote].
func (s *store) KeepLocal(log storage.LogID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gates[log] = nil
}

// mayUpload reports whether the old records of a log go to objects.
func (s *store) mayUpload(log storage.LogID) bool {
	if isHidden(log) || !s.movable(log) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	gate, listed := s.gates[log]
	return gate != nil || !listed
}

// passGates shortens the sources to what their gates allow, and drops those whose gates do not answer in time. A log
// that yields nothing is skipped for a moment, so that it does not take the turn of the others.
func (w *worker) passGates(ctx context.Context, sources []source) []source {
	ctx, cancel := context.WithTimeout(ctx, gateTicks*w.tick)
	defer cancel()
	limits := make([]chan uint64, len(sources))
	w.mu.Lock()
	for i, src := range sources {
		if gate := w.gates[src.log]; gate != nil {
			limits[i] = make(chan uint64, 1)
			go func() { limits[i] <- gate(ctx) }()
		}
	}
	w.mu.Unlock()
	var passed []source
	for i, src := range sources {
		if limits[i] != nil {
			src.last = min(src.last, awaitLimit(ctx, limits[i]))
		}
		if src.last >= src.first {
			passed = append(passed, src)
		} else {
			w.skipUntil[src.log] = time.Now().Add(w.tick + w.tick/2)
		}
	}
	return passed
}

// awaitLimit returns the answer of a gate, or 0 if there is none when ctx has ended.
func awaitLimit(ctx context.Context, answer <-chan uint64) uint64 {
	select {
	case limit := <-answer:
		return limit
	case <-ctx.Done():
	}
	if len(answer) > 0 {
		return <-answer
	}
	return 0
}
