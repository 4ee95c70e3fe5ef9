// Package standin marks the second call of a transform for a marker, in which an empty object stands in for the
// payload. A runtime leaves out that call's counts and log lines, since the first call has had them.
package standin

import "context"

type key struct{}

// With returns the context for such a call.
func With(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// Is reports whether ctx is that of such a call.
func Is(ctx context.Context) bool { return ctx.Value(key{}) != nil }
