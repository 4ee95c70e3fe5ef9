package storage

import (
	"cmp"
	"context"
)

// Space is what the host knows about the disk space of a store. A driver may ignore it. Its functions are cheap and
// safe for concurrent use, for as long as the store is open.
type Space struct {
	// Limit returns the server's limit for stored data (max_file) in bytes, or 0 if there is none. A reload may raise
	// it. Streams enforce the limit; a driver uses it to bound what it keeps on disk besides the data.
	Limit func() int64
	// Backlog returns the bytes that the host has accepted and not submitted yet. A [Gauge] should count them as used.
	Backlog func() int64
	// MaxWaste, unless it is 0, asks the store to reclaim the space of removed records as soon as that exceeds this
	// many bytes, even while it is busy. A driver that wraps another one may set it.
	MaxWaste int64
}

type spaceKey struct{}

// WithSpace returns a context for [Driver.Open] that carries s. Fields that are zero in s keep their values from ctx.
func WithSpace(ctx context.Context, s Space) context.Context {
	outer := SpaceFrom(ctx)
	if s.Limit == nil {
		s.Limit = outer.Limit
	}
	if s.Backlog == nil {
		s.Backlog = outer.Backlog
	}
	s.MaxWaste = cmp.Or(s.MaxWaste, outer.MaxWaste)
	return context.WithValue(ctx, spaceKey{}, s)
}

// SpaceFrom returns the [Space] that the context of [Driver.Open] carries. Its functions are never nil.
func SpaceFrom(ctx context.Context) Space {
	if s, ok := ctx.Value(spaceKey{}).(Space); ok {
		return s
	}
	zero := func() int64 { return 0 }
	return Space{Limit: zero, Backlog: zero}
}
