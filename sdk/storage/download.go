package storage

import (
	"context"
	"errors"
	"fmt"
)

// ErrWaitDeclined is matched by the error of a read whose caller does not wait for a download. It says nothing about
// the object store.
var ErrWaitDeclined = errors.New("the reader does not wait")

type downloadHookKey struct{}

// WithDownloadHook returns a context for reads in which [AwaitDownload] calls hook before it waits. If hook returns an
// error, the read fails with that and [ErrWaitDeclined].
func WithDownloadHook(ctx context.Context, hook func(ready <-chan struct{}) error) context.Context {
	return context.WithValue(ctx, downloadHookKey{}, hook)
}

// AwaitDownload waits until ready is closed or ctx ends. A Read that needs slow storage calls it on its own goroutine,
// so that a caller that also serves others can step aside. After an error, Read should return that error and let the
// download go on, because the caller may repeat the read. A driver in a plugin only waits.
func AwaitDownload(ctx context.Context, ready <-chan struct{}) error {
	select {
	case <-ready:
		return nil
	default:
	}
	if hook, ok := ctx.Value(downloadHookKey{}).(func(<-chan struct{}) error); ok {
		if err := hook(ready); err != nil {
			return fmt.Errorf("%w: %w", ErrWaitDeclined, err)
		}
	}
	select {
	case <-ready:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
