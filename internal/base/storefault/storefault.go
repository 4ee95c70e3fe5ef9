package storefault

import (
	"context"
	"errors"
)

// ErrInDoubt marks the failure of a batch that the driver may have applied, as when a database crashes during a commit.
var ErrInDoubt = errors.New("the last write may have been applied")

// ErrUnreachable is the cause in the status of a shared store that has stopped answering its owner.
var ErrUnreachable = errors.New("the store does not answer")

// Replaceable reports whether this server's copy of a stream is not needed: another server leads the stream now, or the
// cluster has deleted it.
type Replaceable func(stream [15]byte) bool

type replaceableKey struct{}

// WithReplaceable returns a context for opening stores that may be rebuilt without such copies.
func WithReplaceable(ctx context.Context, r Replaceable) context.Context {
	return context.WithValue(ctx, replaceableKey{}, r)
}

// ReplaceableFrom returns the function of a context, or nil.
func ReplaceableFrom(ctx context.Context) Replaceable {
	r, _ := ctx.Value(replaceableKey{}).(Replaceable)
	return r
}
