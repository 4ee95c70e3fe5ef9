package storefault

import (
	"context"
	"errors"
	"time"
)

// ErrInDoubt marks the failure of a batch that the driver may have applied, as when a database crashes during a commit.
var ErrInDoubt = errors.New("the last write may have been applied")

// ErrUnreachable means that a store has stopped answering its owner.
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

// ErrMayTakeOver means that a store was not probed, because its driver might take it from its owner.
var ErrMayTakeOver = errors.New("the driver is not known to leave a store to its owner")

// OwnerWait says how the opening of a store waits for an owner that may be leaving. The zero value does not wait.
type OwnerWait struct {
	Limit time.Duration
	// Pausing is called between two attempts, and may cancel the context. It may be nil.
	Pausing func()
}

type ownerWaitKey struct{}

// WithOwnerWait returns a context for opening stores.
func WithOwnerWait(ctx context.Context, w OwnerWait) context.Context {
	return context.WithValue(ctx, ownerWaitKey{}, w)
}

// OwnerWaitFrom returns the wait of a context.
func OwnerWaitFrom(ctx context.Context) OwnerWait {
	w, _ := ctx.Value(ownerWaitKey{}).(OwnerWait)
	return w
}
