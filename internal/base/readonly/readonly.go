package readonly

import (
	"context"
	"fmt"
	"syscall"
)

// ErrRequested is why such a store cannot be written.
var ErrRequested = fmt.Errorf("the store was opened only for reading: %w", syscall.EROFS)

type contextKey struct{}

// Request returns a context for opening a store only for reading.
func Request(ctx context.Context) context.Context { return context.WithValue(ctx, contextKey{}, true) }

// Requested reports whether a context comes from Request.
func Requested(ctx context.Context) bool { return ctx.Value(contextKey{}) != nil }
