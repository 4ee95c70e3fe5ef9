package budget

import "context"

// Carried is what a context takes to a package whose public interface cannot name it.
type Carried interface {
	*Table | Payer | *Turn | *Buffer | Preview
}

// Preview is true for messages that pass transforms only to be examined. They do not count towards rate limits, since
// they pass again when they are sent.
type Preview bool

type contextKey[T Carried] struct{}

// With returns a context that carries a value of one of those types.
func With[T Carried](ctx context.Context, value T) context.Context {
	return context.WithValue(ctx, contextKey[T]{}, value)
}

// From returns what ctx carries, or the zero value, which has no limits.
func From[T Carried](ctx context.Context) T {
	value, _ := ctx.Value(contextKey[T]{}).(T)
	return value
}
