package directget

import "time"

// A leader has every acknowledged message, so it answers all gets that enter at its server. Those that enter at a
// follower stay spread, or a follower that lags would answer all of them. But the gets of a connection that has just
// published to the stream go to the leader wherever they enter; see own_writes.go in package delivery.

// stallTime is how long the service may work on a batch of gets before it counts as stalled.
const stallTime = 50 * time.Millisecond

// takesAll reports whether the replica is preferred to the others of its queue group. Any goroutine may call it.
func (s *Service) takesAll() bool {
	if s.replica.Leads == nil { // a stream with one replica shares the gets with its mirrors
		return false
	}
	return s.replica.Leads() && !s.replica.MayBeDeposed() && !s.stalled()
}

func (s *Service) stalled() bool {
	since := s.workingSince.Load()
	if s.groups.running.Load() > 0 {
		since = s.groups.progressAt.Load()
	}
	return since != 0 && s.env.Clock.Now().UnixNano()-since > int64(stallTime)
}

// noteWorking precedes each get on the service goroutine.
func (s *Service) noteWorking() {
	if s.workingSince.Load() == 0 {
		s.workingSince.Store(s.env.Clock.Now().UnixNano())
	}
}
