package storelimit

import "context"

type wasteKey struct{}

// WithWaste returns a context for a driver's Open that asks it to reclaim the space of removed records as soon as that
// exceeds a number of bytes, even while it is busy.
func WithWaste(ctx context.Context, bytes int64) context.Context {
	return context.WithValue(ctx, wasteKey{}, bytes)
}

// Waste returns the bytes that a context of WithWaste carries, or 0.
func Waste(ctx context.Context) int64 {
	bytes, _ := ctx.Value(wasteKey{}).(int64)
	return bytes
}
