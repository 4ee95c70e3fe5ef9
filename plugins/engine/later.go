package engine

import "time"

// Most steps are submitted where they are made. What follows has no hurry of its own, or not yet: it goes with the next step, whoever
// makes that, and is submitted for its own sake only after a while.

// patience is how long changes that nobody waits for are kept from the store.
const patience = 100 * time.Millisecond

// laterLocked has the open step, and what consumers have changed, submitted after a while, and the tail forgotten.
func (s *Stream) laterLocked() {
	if s.later.Armed() {
		return
	}
	s.engine.wheel.Arm(&s.later, patience, func(time.Time) {
		s.engine.tasks.Go(func() { s.flush(s.restLocked) })
	})
}

// restLocked prepares what was left for later.
func (s *Stream) restLocked() {
	s.ageTailLocked()
	if s.open != nil || len(s.consumers.changed) > 0 {
		s.openLocked().deferred = true
	}
}

// soonLocked has the open step submitted as soon as nobody holds the lock: so whoever has many of its kind makes one step of most of them.
func (s *Stream) soonLocked() {
	if !s.soon {
		s.soon = true
		s.engine.tasks.Go(func() { s.flush(func() { s.soon = false }) })
	}
}

// flush submits the open step.
func (s *Stream) flush(first func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	first()
	s.submitLocked()
}

// confirmLocked calls done when all that was decided is durable.
func (s *Stream) confirmLocked(done func(error)) {
	st := s.openLocked()
	if s.deferred {
		st.note(0, nil) // only a step with something in it makes those before it durable
	}
	st.awaited = true
	st.after = append(st.after, done)
	s.soonLocked()
}

// tellLocked tells the front of an event when what brought it about is durable.
func (s *Stream) tellLocked(e Event) {
	st := s.openLocked()
	st.after = append(st.after, func(err error) {
		if err == nil {
			s.front.Happened(e)
		}
	})
	s.soonLocked()
}
