package tuning

import "context"

// Thresholds are the values that one store is opened with.
type Thresholds struct {
	// MinOverhead is the least that a store may use on disk beyond its size limit, in bytes.
	MinOverhead int64
	// InlineFrom is the number of logs from which small ones are kept in the checkpoint.
	InlineFrom int
	// RestingJournal is the length of a journal file of a store that is hardly written, in bytes.
	RestingJournal int64
	// CachedOffsets is how many offsets of a sealed segment are loaded at a time; 0 keeps them all in memory.
	CachedOffsets uint32
}

type key struct{}

// With returns a context for the driver's Open that replaces the defaults.
func With(ctx context.Context, t Thresholds) context.Context { return context.WithValue(ctx, key{}, t) }

// From returns the thresholds that a context carries, or the defaults.
func From(ctx context.Context) Thresholds {
	if t, ok := ctx.Value(key{}).(Thresholds); ok {
		return t
	}
	return Thresholds{
		MinOverhead: 16 << 20, InlineFrom: 512, CachedOffsets: 4096,
		RestingJournal: 1<<20 + 4096, // the length of a new file
	}
}
