package delivery

import (
	"context"
	"time"

	"github.com/trellismq/trellis/internal/core/pipeline"
	"github.com/trellismq/trellis/internal/core/runner"
)

// waitPolicy says what a source does about an egress hook that can block.
type waitPolicy uint8

const (
	// waitsItself gives each message the whole timeout, on the source's goroutine.
	waitsItself waitPolicy = iota
	// takesDetour leaves the hook to the source's detour. If a message cannot take that, its batch shares one timeout.
	takesDetour
)

// alwaysHurried is the patience of a source that others wait for.
var alwaysHurried = pipeline.Patience{Hurry: func() bool { return true }}

// Turns lets one blocking call of a transform run at a time, among the sources that share it.
type Turns chan struct{}

// NewTurns returns turns of which none is taken.
func NewTurns() Turns { return make(Turns, 1) }

// resetWaitPolicy sets the policy with which each batch begins.
func (s *Source) resetWaitPolicy() {
	s.turns = nil
	if s.isShared {
		s.waits = takesDetour
		s.patientContext = s.dispatcher.hurried
	}
}

// WaitWith makes a shared source wait for the transforms of its current batch. turns may be nil.
func (s *Source) WaitWith(p *pipeline.Patience, turns Turns) {
	s.waits = waitsItself
	s.turns = turns
	if s.pipeline.EgressMayWait() {
		s.patientContext = p.Attach(s.dispatcher.ctx)
	}
}

// Wait implements [pipeline.Owner]. It writes the staged output first. The wait ends if the publisher is closed.
func (eg *egress) Wait(bytes int64) (ctx context.Context, done func(), err error) {
	s := eg.source
	s.output.writeStaged()
	s.BeginWait()
	s.turns.take()
	if !s.dispatcher.transforms.ReserveBlocked(&s.account.transforms, bytes) {
		s.turns.end()
		return nil, nil, runner.ErrBlockedBytes
	}
	ctx = s.dispatcher.ctx
	if s.sender != nil {
		ctx = connContext{ctx, s.sender.Done()}
	}
	done = func() {
		s.dispatcher.transforms.ReleaseBlocked(&s.account.transforms, bytes)
		s.turns.end()
	}
	return ctx, done, nil
}

func (t Turns) take() {
	if t != nil {
		t <- struct{}{}
	}
}

func (t Turns) end() {
	if t != nil {
		<-t
	}
}

// connContext is a context that ends when a connection closes.
type connContext struct {
	context.Context
	closed <-chan struct{}
}

func (c connContext) Deadline() (time.Time, bool) { return time.Time{}, false }
func (c connContext) Done() <-chan struct{}       { return c.closed }

func (c connContext) Err() error {
	select {
	case <-c.closed:
		return context.Canceled
	default:
		return nil
	}
}
