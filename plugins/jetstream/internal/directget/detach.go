package directget

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// maxDetached is how many gets of one stream wait for an object store on goroutines of their own. Any more wait on the
// service goroutine.
const maxDetached = 256

// errWouldWait ends a read that needs an object store, on a goroutine that serves other requests too.
var errWouldWait = errors.New("the message must be downloaded")

// impatient returns a context in which such a read fails with errWouldWait.
func impatient(ctx context.Context) context.Context {
	return storage.WithDownloadHook(ctx, func(<-chan struct{}) error { return errWouldWait })
}

// detachedGets tracks the gets that have left the service goroutine.
type detachedGets struct {
	count atomic.Int32
	done  sync.WaitGroup
}

// detach continues a get that has failed with errWouldWait. Its callers take turns.
func (r *responder) detach(resume func(context.Context, *responder)) {
	s := r.Service
	if s.detached.count.Load() >= maxDetached {
		r.flush()
		resume(s.ctx, r)
		return
	}
	s.detached.count.Add(1)
	s.detached.done.Go(func() {
		defer s.detached.count.Add(-1)
		own := &responder{Service: s}
		resume(s.ctx, own)
		own.flush()
	})
}

// detachOne is detach for getOne. It takes a copy of the lookup, so that those of other gets stay on the stack.
func (r *responder) detachOne(reply []byte, q engine.Lookup, noHeaders bool) {
	r.detach(func(ctx context.Context, r *responder) { r.getOne(ctx, reply, &q, noHeaders) })
}
