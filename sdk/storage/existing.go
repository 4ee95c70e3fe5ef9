package storage

import (
	"context"
	"errors"
)

// ErrNoStore is returned by Open if [ExistingRequired] and there is no store where the settings point.
var ErrNoStore = errors.New("there is no store")

type existingKey struct{}

// RequireExisting returns a context for [Driver.Open] that says that the store has been used before.
func RequireExisting(ctx context.Context) context.Context {
	return context.WithValue(ctx, existingKey{}, true)
}

// ExistingRequired reports whether the host expects a store that has been used before. Open should then fail with
// [ErrNoStore] instead of creating one, for example on a volume that is not mounted. A driver may ignore this, so the
// host also checks the contents of the opened store.
func ExistingRequired(ctx context.Context) bool { return ctx.Value(existingKey{}) != nil }
