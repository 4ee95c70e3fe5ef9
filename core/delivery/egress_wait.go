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

// sharedWait limits how long a source that sends for many clients waits for transforms; see SourceConfig.Shared.
type sharedWait struct {
	waitPolicy pipeline.WaitPolicy
	context    context.Context // has waitPolicy; nil until needed

	// These are for the current batch.
	borrowed  context.Context // has the wait policy of WaitWith; may be nil
	waitBegan atomic.Pointer[time.Time]
}

func (h *sharedWait) endBatch() {
	h.borrowed = nil
	if h.waitBegan.Load() != nil {
		h.waitBegan.Store(nil)
	}
}

// transformContext returns the context for the runs of the current batch. ctx is the dispatcher's.
func (h *sharedWait) transformContext(ctx context.Context) context.Context {
	if h.borrowed != nil {
		return h.borrowed
	}
	if h.context == nil {
		h.waitPolicy.HasWaiters = h.hasWaitedLong
		h.context = h.waitPolicy.Attach(ctx)
	}
	return h.context
}

func (h *sharedWait) hasWaitedLong() bool {
	began := h.waitBegan.Load()
	return began != nil && time.Since(*began) >= maxSharedWait
}

// WaitWith makes a shared source wait for all transforms of its current batch.
func (s *Source) WaitWith(p *pipeline.WaitPolicy) {
	s.deferrer.waitsItself = true
	if s.batch.sharedWait.borrowed == nil && s.batch.pipeline.EgressMayWait() {
		s.batch.sharedWait.borrowed = p.Attach(s.from.dispatcher.ctx)
	}
}

// Wait implements [pipeline.Owner]. It writes the staged output first. The wait ends if the publisher is closed.
func (eg *egress) Wait(bytes int64) (ctx context.Context, done func(), err error) {
	if !eg.from.dispatcher.transforms.ReserveBlocked(&eg.from.account.transforms, bytes) {
		return nil, nil, runner.ErrBlockedBytes
	}
	eg.output.writeStaged()
	eg.from.beginWait()
	if eg.from.shared {
		eg.batch.sharedWait.waitBegan.CompareAndSwap(nil, new(time.Now()))
	}
	ctx = eg.from.dispatcher.ctx
	if eg.from.isConnection() {
		ctx = connContext{ctx, eg.from.sender.Done()}
	}
	return ctx, func() { eg.from.dispatcher.transforms.ReleaseBlocked(&eg.from.account.transforms, bytes) }, nil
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
