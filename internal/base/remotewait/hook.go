package remotewait

import "context"

// Hook runs on the reader's goroutine before each wait. If it returns an error, the read fails with that at once.
type Hook func() error

type key struct{}

// With returns a context for reads that carries a hook.
func With(ctx context.Context, hook Hook) context.Context { return context.WithValue(ctx, key{}, hook) }

// Announce calls the context's hook, if it has one.
func Announce(ctx context.Context) error {
	if hook, ok := ctx.Value(key{}).(Hook); ok {
		return hook()
	}
	return nil
}
