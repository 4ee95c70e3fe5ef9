package storage

import (
	"context"
	"sync"
)

type uncachedKey struct{}

// WithUncachedPass returns a context for the reads of one pass over a log that must prove what the store would still
// have after a restart.
func WithUncachedPass(ctx context.Context) context.Context {
	return context.WithValue(ctx, uncachedKey{}, new(sync.Once))
}

// UncachedPass returns nil for an ordinary read. Otherwise the host is looking for damage, and Read should use neither
// earlier downloads nor files that the store holds open. All reads of a pass get the same Once, with which a driver can
// drop its cache at the first of them.
func UncachedPass(ctx context.Context) *sync.Once {
	pass, _ := ctx.Value(uncachedKey{}).(*sync.Once)
	return pass
}
