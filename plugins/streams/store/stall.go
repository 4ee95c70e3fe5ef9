package store

import (
	"fmt"
	"time"
)

const (
	// stallTimeout is how long batches may be pending without the driver answering any.
	stallTimeout = 30 * time.Second
	// stallPoll is how often that is checked while batches are pending.
	stallPoll = time.Second
)

var errStalled = fmt.Errorf("writes are pending and none has completed for %v", stallTimeout)

// stallWatch detects a driver that neither completes batches nor fails them. It uses real time, since it measures the
// device, and costs a batch no more than a flag. It is guarded by Store.mu.
type stallWatch struct {
	timer    *time.Timer // nil until the first batch
	armed    bool
	answered bool          // the driver has answered since the last poll
	silence  time.Duration // since it has answered, counted in polls
}

func (w *stallWatch) stalled() bool { return w.silence >= stallTimeout }

// watchLocked starts polling, unless that is under way. It is called when a batch becomes pending.
func (s *Store) watchLocked() {
	w := &s.stall
	if w.armed {
		return
	}
	w.armed = true
	w.answered = false
	if w.timer == nil {
		w.timer = time.AfterFunc(stallPoll, s.pollStall)
	} else {
		w.timer.Reset(stallPoll)
	}
}

// pollStall logs the start and the end of a stall.
func (s *Store) pollStall() {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := &s.stall
	was, pending := w.stalled(), s.queue.len()
	w.silence += stallPoll
	if w.answered || pending == 0 {
		w.silence = 0
	}
	switch {
	case w.stalled() && !was:
		s.log.Error("Storage is stalled", "store", s.name, "error", errStalled,
			"batches", pending, "bytes", s.pendingBytes)
	case was && !w.stalled():
		s.log.Info("Storage is no longer stalled", "store", s.name)
	}
	w.armed = false
	if pending > 0 {
		s.watchLocked()
	}
}
