package storelimit

import (
	"context"
	"sync/atomic"
)

type backlogKey struct{}

// WithBacklog returns a context for a driver's Open with a counter of the bytes that its caller has accepted and holds
// back. They will need space too.
func WithBacklog(ctx context.Context, bytes *atomic.Int64) context.Context {
	return context.WithValue(ctx, backlogKey{}, bytes)
}

// Backlog returns the counter that a context of WithBacklog carries. It is never nil.
func Backlog(ctx context.Context) *atomic.Int64 {
	if bytes, ok := ctx.Value(backlogKey{}).(*atomic.Int64); ok {
		return bytes
	}
	return new(atomic.Int64)
}
