package uncached

import (
	"context"
	"sync"
)

type key struct{}

// With returns a context for one pass over a stream.
func With(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, new(sync.Once)) }

// Wanted reports whether a read belongs to such a pass.
func Wanted(ctx context.Context) bool { return ctx.Value(key{}) != nil }

// Once calls drop if a read belongs to such a pass, and is its first to ask.
func Once(ctx context.Context, drop func()) {
	if once, ok := ctx.Value(key{}).(*sync.Once); ok {
		once.Do(drop)
	}
}
