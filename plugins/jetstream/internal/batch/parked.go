package batch

import "cmp"

// Parked holds a stream's open batches while its sets are replaced. They count towards no limit meanwhile, so it needs
// no cleanup. The zero value is ready. It is not safe for concurrent use.
type Parked struct {
	atomic []*Atomic
	fast   []*Fast
}

// Take moves the open batches out of two sets. A fast batch with messages in flight stays.
func (p *Parked) Take(atomic *AtomicSet, fast *FastSet) {
	p.atomic = append(p.atomic, atomic.takeAll()...)
	p.fast = append(p.fast, fast.takeIdle()...)
}

// Return moves the batches into two sets that have not been used yet.
func (p *Parked) Return(atomic *AtomicSet, fast *FastSet) {
	atomic.adopt(p.atomic)
	fast.adopt(p.fast)
	*p = Parked{}
}

func (s *AtomicSet) takeAll() (batches []*Atomic) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.open {
		s.dropLocked(b)
		batches = append(batches, b)
	}
	return batches
}

func (s *AtomicSet) adopt(batches []*Atomic) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range batches {
		s.open[b.id] = b
		s.Usage.atomic.Add(1)
		s.armTimeout(b, cmp.Or(s.Limits().Timeout, defaultTimeout))
		_ = s.chargeLocked(b, b.bytes) // if the memory is taken, the batch's next message gets the error
	}
}

func (s *FastSet) takeIdle() (batches []*Fast) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.open {
		if b.inFlight == 0 {
			s.releaseLocked(b)
			batches = append(batches, b)
		}
	}
	return batches
}

func (s *FastSet) adopt(batches []*Fast) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range batches {
		s.open[b.id] = b
		s.Usage.fast.Add(1)
		s.armTimeout(b, cmp.Or(s.Limits().Timeout, defaultTimeout))
		if b.ackEvery != 0 {
			s.active++
		}
	}
}
