package standin

import (
	"context"
	"math"
	"sync/atomic"
)

type key struct{}

// call tallies the counts and log lines of one call. It is safe for concurrent use.
type call struct {
	reports  atomic.Int64
	repeated int64 // how many of them are left out
}

// First returns the context of the first call.
func First(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, new(call)) }

// Second returns the context of the second call, given that of the first.
func Second(first context.Context) context.Context {
	second := new(call)
	if c, found := first.Value(key{}).(*call); found {
		second.repeated = c.reports.Load()
	}
	return context.WithValue(first, key{}, second)
}

// Silent returns the context of a second call whose verdict is not used, so that it reports nothing.
func Silent(ctx context.Context) context.Context {
	return context.WithValue(ctx, key{}, &call{repeated: math.MaxInt64})
}

// Admit tallies a count or a log line, and reports whether it is new.
func Admit(ctx context.Context) bool {
	c, found := ctx.Value(key{}).(*call)
	return !found || c.reports.Add(1) > c.repeated
}
