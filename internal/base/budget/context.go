package budget

import "context"

// Carried is what a context takes to a package whose public interface cannot name it.
type Carried interface {
	*Table | Payer | *Turn | *Buffer
}

type contextKey[T Carried] struct{}

// With returns a context that carries a table, a payer, a turn or a buffer.
func With[T Carried](ctx context.Context, value T) context.Context {
	return context.WithValue(ctx, contextKey[T]{}, value)
}

// From returns what ctx carries, or the zero value, which has no limits.
func From[T Carried](ctx context.Context) T {
	value, _ := ctx.Value(contextKey[T]{}).(T)
	return value
}
