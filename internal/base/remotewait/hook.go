package remotewait

import (
	"context"
	"errors"
	"fmt"
)

// Hook runs on the reader's goroutine before it waits for ready to be closed. If it returns an error, the read fails
// with that, and the download goes on.
type Hook func(ready <-chan struct{}) error

type key struct{}

// With returns a context for reads that carries a hook.
func With(ctx context.Context, hook Hook) context.Context { return context.WithValue(ctx, key{}, hook) }

// ErrDeclined is matched by the error of a read that a hook has ended. It says nothing about the object store.
var ErrDeclined = errors.New("the reader does not wait")

// Announce calls the context's hook, if it has one.
func Announce(ctx context.Context, ready <-chan struct{}) error {
	hook, ok := ctx.Value(key{}).(Hook)
	if !ok {
		return nil
	}
	if err := hook(ready); err != nil {
		return fmt.Errorf("%w: %w", ErrDeclined, err)
	}
	return nil
}
