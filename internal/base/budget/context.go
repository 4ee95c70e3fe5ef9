package budget

import "context"

type contextKey struct{}

// With returns a context that carries a table, for a package whose public options cannot name one.
func With(ctx context.Context, t *Table) context.Context {
	return context.WithValue(ctx, contextKey{}, t)
}

// From returns the table that ctx carries, or nil.
func From(ctx context.Context) *Table {
	t, _ := ctx.Value(contextKey{}).(*Table)
	return t
}
