package remotewait

import "context"

// Hook runs on the reader's goroutine before it waits for ready to be closed. If it returns an error, the read fails
// with that, and the download goes on.
type Hook func(ready <-chan struct{}) error

type key struct{}

// With returns a context for reads that carries a hook.
func With(ctx context.Context, hook Hook) context.Context { return context.WithValue(ctx, key{}, hook) }

// Announce calls the context's hook, if it has one.
func Announce(ctx context.Context, ready <-chan struct{}) error {
	if hook, ok := ctx.Value(key{}).(Hook); ok {
		return hook(ready)
	}
	return nil
}
