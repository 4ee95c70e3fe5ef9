package outbox

import (
	"time"

	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/internal/base/runqueue"
)

var runToCompletion = fastpath.Enabled("run-to-completion")

const (
	// maxLightBytes is the most that several messages may have for one turn. Senders of more do not wait for each
	// response, and their next messages are better parsed meanwhile.
	maxLightBytes = 16 << 10
	// An inbox takes no turns for turnPause, if two of overdueSpan consecutive ones were overdue. A single one says
	// little: the process may not have had a processor, or a file may have grown.
	overdueSpan = 100
	turnPause   = time.Second
)

// Lender is a sender whose goroutine can run a receiver's work after its own.
type Lender interface {
	// Turn returns the turn of that goroutine, which may be new, or nil if it has no time for one.
	Turn(w *runqueue.Watchdog) *runqueue.Turn
}

// turnState is what an inbox needs to be drained in turns. Outbox.mu guards it.
type turnState struct {
	watchdog    *runqueue.Watchdog // nil unless RunInTurns was called
	drain       runqueue.Task
	release     runqueue.Task
	holds       bool           // see Outbox.HoldInput; only the writing goroutine uses it
	current     *runqueue.Turn // see Outbox.Turn; only the writing goroutine uses it
	last        *runqueue.Turn
	suspect     int // turns for which another overdue one causes a pause
	pausedUntil time.Time
}

// RunInTurns has light input drained by its sender, in the turn of that. It is for inboxes, and must precede any input.
func (o *Outbox) RunInTurns(w *runqueue.Watchdog) {
	if runToCompletion {
		o.inbox.turns = turnState{watchdog: w, drain: o.drainInTurn, release: o.releaseFromTurn}
	}
}

// Turn returns the turn in which the transport is being written, or nil. Only the transport's Write may call it.
func (o *Outbox) Turn() *runqueue.Turn { return o.inbox.turns.current }

// HoldInput keeps further input queued until that turn has done its tasks. Only the transport's Write may call it.
func (o *Outbox) HoldInput() { o.inbox.turns.holds = true }

// takesTurnLocked reports whether the queue is to be drained in a turn.
func (o *Outbox) takesTurnLocked() bool {
	if o.inbox == nil || o.inbox.turns.watchdog == nil || !o.isLightLocked() {
		return false
	}
	s := &o.inbox.turns
	if s.last.Overdue() {
		if s.suspect > 0 {
			s.pausedUntil = o.clock.Now().Add(turnPause)
		}
		s.suspect = overdueSpan
		s.last = nil
	}
	if !s.pausedUntil.IsZero() && o.clock.Now().Before(s.pausedUntil) {
		return false
	}
	s.pausedUntil = time.Time{}
	s.suspect = max(s.suspect-1, 0)
	return true
}

// isLightLocked reports whether the queue has few bytes, or only one message.
func (o *Outbox) isLightLocked() bool {
	if o.mu.pending <= maxLightBytes {
		return true
	}
	var messages int64
	for i := 0; i < len(o.mu.queue) && messages <= 1; i++ {
		messages += o.mu.queue[i].messages
	}
	return messages <= 1
}

// startInTurnLocked has the queue drained in the turn of a lender, or else in one of a new goroutine.
func (o *Outbox) startInTurnLocked(lender Lender) {
	s := &o.inbox.turns
	if !lender.Turn(s.watchdog).Post(s.drain) {
		s.watchdog.Go(s.drain)
	}
}

// drainInTurn writes the bytes that are queued now. Later ones follow the tasks that these cause.
func (o *Outbox) drainInTurn(t *runqueue.Turn) {
	o.mu.Lock()
	if !o.isLightLocked() { // more has arrived since the task was posted
		o.mu.Unlock()
		t.End()
		o.writeLoop()
		return
	}
	s := &o.inbox.turns
	s.current = t
	s.holds = false
	s.last = t
	for end := o.mu.written + o.mu.pending; o.mu.written < end && !o.mu.discard; {
		_, err := o.writeHeadLocked(o.transport.Write)
		if err != nil {
			s.current = nil
			o.failAndUnlock(err)
			return
		}
	}
	s.current = nil
	isHeld := s.holds && t.Hold(s.release)
	if !isHeld {
		o.handOffLocked((*runningTurn)(t))
	}
	o.mu.Unlock()
}

func (o *Outbox) releaseFromTurn(t *runqueue.Turn) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.handOffLocked((*runningTurn)(t))
}

// runningTurn is a turn as a [Lender].
type runningTurn runqueue.Turn

func (r *runningTurn) Turn(*runqueue.Watchdog) *runqueue.Turn { return (*runqueue.Turn)(r) }
