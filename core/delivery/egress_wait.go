package delivery

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/runner"
)

// maxSharedWait is how long a shared source waits for the transforms of one batch that are not known to be slow. The
// remaining messages then share one timeout.
const maxSharedWait = 5 * time.Second

// sharedSender is the state of a source that sends for many clients; see SourceConfig.Shared.
type sharedSender struct {
	deferred *deferredQueue // nil until needed

	waitPolicy pipeline.WaitPolicy
	context    context.Context // has wait policy; nil until needed

	// These are for the current batch.
	waitsItself bool            // it defers nothing
	overtakers  int             // see Source.mayOvertake
	borrowed    context.Context // has the wait policy of WaitWith; may be nil
	waitBegan   atomic.Pointer[time.Time]
}

func (h *sharedSender) endBatch() {
	h.waitsItself = false
	h.overtakers = 0
	h.borrowed = nil
	if h.waitBegan.Load() != nil {
		h.waitBegan.Store(nil)
	}
}

// transformContext returns the context for the runs of the current batch. ctx is the dispatcher's.
func (h *sharedSender) transformContext(ctx context.Context) context.Context {
	if h.borrowed != nil {
		return h.borrowed
	}
	if h.context == nil {
		h.waitPolicy.HasWaiters = h.hasWaitedLong
		h.context = h.waitPolicy.Attach(ctx)
	}
	return h.context
}

func (h *sharedSender) hasWaitedLong() bool {
	began := h.waitBegan.Load()
	return began != nil && time.Since(*began) >= maxSharedWait
}

// WaitWith makes a shared source wait for all transforms of its current batch.
func (s *Source) WaitWith(p *pipeline.WaitPolicy) {
	s.shared.waitsItself = true
	if s.shared.borrowed == nil && s.pipeline.EgressMayWait() {
		s.shared.borrowed = p.Attach(s.dispatcher.ctx)
	}
}

// Wait implements [pipeline.Owner]. It writes the staged output first. The wait ends if the publisher is closed.
func (eg *egress) Wait(bytes int64) (ctx context.Context, done func(), err error) {
	s := eg.source
	if !s.dispatcher.transforms.ReserveBlocked(&s.account.transforms, bytes) {
		return nil, nil, runner.ErrBlockedBytes
	}
	s.output.writeStaged()
	s.BeginWait()
	if s.shared != nil {
		s.shared.waitBegan.CompareAndSwap(nil, new(time.Now()))
	}
	ctx = s.dispatcher.ctx
	if s.isConnection() {
		ctx = connContext{ctx, s.sender.Done()}
	}
	return ctx, func() { s.dispatcher.transforms.ReleaseBlocked(&s.account.transforms, bytes) }, nil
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
