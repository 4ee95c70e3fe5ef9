package transforms

import (
	"sync/atomic"
	"time"
)

// sampleEvery is the number of calls per timed call. Timing is expensive compared with the cheapest transforms.
const sampleEvery = 16

// timing sums up the timed calls.
type timing struct{ calls, messages, nanoseconds atomic.Uint64 }

func (t *timing) add(messages int, took time.Duration) {
	t.calls.Add(1)
	t.messages.Add(uint64(messages))
	t.nanoseconds.Add(uint64(took))
}

// means returns the mean times, or 0 before the first sample.
func (t *timing) means() (perCall, perMessage time.Duration) {
	took := t.nanoseconds.Load()
	return time.Duration(took / max(t.calls.Load(), 1)), time.Duration(took / max(t.messages.Load(), 1))
}

// beginCall counts a call. It returns the start time if the call is sampled, and the zero Time otherwise. The first
// calls of a generation are all sampled, so that a new version has a time at once.
func (s *stage) beginCall() time.Time {
	calls := s.stats.calls.Add(1)
	if calls%sampleEvery == 1 || s.generation.timing.calls.Load() < sampleEvery {
		return time.Now()
	}
	return time.Time{}
}

func (s *stage) endCall(began time.Time, messages int) {
	s.stats.messages.Add(uint64(messages))
	if began.IsZero() {
		return
	}
	took := time.Since(began)
	s.stats.timing.add(messages, took)
	s.generation.timing.add(messages, took)
}
