package readonly

import (
	"context"
	"errors"
)

// ErrRequested is what a driver that follows the request reports in storage.Opening.Unwritable.
var ErrRequested = errors.New("the store was opened only for reading")

type contextKey struct{}

// Request returns a context for opening a store only for reading.
func Request(ctx context.Context) context.Context { return context.WithValue(ctx, contextKey{}, true) }

// Requested reports whether a context comes from Request.
func Requested(ctx context.Context) bool { return ctx.Value(contextKey{}) != nil }
