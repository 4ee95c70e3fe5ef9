package flush

import "context"

type contextKey struct{}

// Request returns a context for a Sync that does not wait for the store's interval.
func Request(ctx context.Context) context.Context { return context.WithValue(ctx, contextKey{}, true) }

// Requested reports whether a context comes from Request.
func Requested(ctx context.Context) bool { return ctx.Value(contextKey{}) != nil }
