package storelimit

import "context"

// Limit returns the current limit in bytes, or 0 if there is none. A reload may raise it. It must be cheap and safe for
// concurrent use.
type Limit func() int64

type key struct{}

// With returns a context for a driver's Open that carries the limit.
func With(ctx context.Context, limit Limit) context.Context {
	return context.WithValue(ctx, key{}, limit)
}

// From returns the limit that a context carries. It is never nil.
func From(ctx context.Context) Limit {
	if limit, ok := ctx.Value(key{}).(Limit); ok {
		return limit
	}
	return func() int64 { return 0 }
}
