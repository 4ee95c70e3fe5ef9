package engine

import (
	"context"
	"errors"
	"time"
)

const (
	firstWait   = 100 * time.Millisecond
	longestWait = 10 * time.Second
)

// fail stops the stream after a step of it has failed. When the last one that was on its way has failed too, the stream is taken up again.
func (s *Stream) fail() {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := &s.settling
	w.mu.Lock()
	defer w.mu.Unlock()
	if s.stopped == nil {
		s.stopped = w.failed
	}
	if s.resuming || !errors.Is(s.stopped, ErrStopped) {
		return
	}
	for _, st := range w.steps {
		if st.refused == nil {
			return
		}
	}
	s.resuming = true
	s.engine.tasks.Go(s.resume)
}

// resume takes the stream up again, however long that takes. Meanwhile it can be read.
func (s *Stream) resume() {
	e := s.engine
	log := e.log.With("account", s.name.Account, "stream", s.name.Stream)
	log.Error("Stream has stopped", "error", s.stopped)
	s.happened(Event{Kind: Stopped, Err: s.stopped})
	readable := false
	for wait := firstWait; ; wait = min(2*wait, longestWait) {
		err := s.reopen(e.running)
		if err == nil {
			break
		}
		log.Debug("Stream cannot go on yet", "error", err)
		if !readable {
			readable = s.reload(e.running) == nil
		}
		again, release := e.clock.After(wait)
		select {
		case <-again:
		case <-e.running.Done():
		}
		release()
		if e.running.Err() != nil {
			return
		}
	}
	log.Info("Stream goes on")
	s.happened(Event{Kind: Resumed})
	s.expire(e.running)
}

// reopen takes the session of the store up again, and lets the stream go on with what the store has.
func (s *Stream) reopen(ctx context.Context) error {
	opening, err := s.store.Reopen(ctx)
	if err == nil {
		err = opening.Unwritable
	}
	var number uint64
	if err == nil {
		err = s.refound(ctx, &Session{Store: s.store.Store, Opening: opening}, &number)
	}
	if err == nil {
		err = s.reload(ctx)
	}
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.epoch, s.number = opening.Epoch, number
	s.resuming = false
	if errors.Is(s.stopped, ErrStopped) {
		s.stopped = nil
		s.front.Shrunk(int64(s.state.Bytes))
		s.serveConsumersLocked()
	}
	return nil
}

// reload forgets what the stream knows, and reads it from the store.
func (s *Stream) reload(ctx context.Context) error {
	c, err := s.load(ctx)
	if err != nil {
		return err
	}
	return s.takeOver(ctx, c)
}

// happened tells the front of an event in its turn.
func (s *Stream) happened(e Event) { s.inTurn(func(error) { s.front.Happened(e) }) }

// inTurn has a function called when all that was decided before is settled.
func (s *Stream) inTurn(do func(error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.openLocked()
	st.after = append(st.after, do)
	s.submitLocked()
}
