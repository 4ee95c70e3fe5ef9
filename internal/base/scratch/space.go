package scratch

import (
	"context"
	"sync"
)

// Space is the changes of one trace on one server. The zero value is empty. It is safe for concurrent use.
type Space struct{ byOwner sync.Map }

type contextKey struct{}

// With returns the context of a call that writes to s. With nil, the call changes the real state.
func With(ctx context.Context, s *Space) context.Context {
	return context.WithValue(ctx, contextKey{}, s)
}

// From returns the space of a call, or nil if the call is for real messages.
func From(ctx context.Context) *Space {
	s, _ := ctx.Value(contextKey{}).(*Space)
	return s
}

// key includes the type, so that one owner can have several kinds of changes.
type key[T any] struct {
	owner   any
	account string
}

// Of returns the changes to the state that an owner keeps for an account. They begin as the zero value.
func Of[T any](s *Space, owner any, account string) *T {
	changes, _ := s.byOwner.LoadOrStore(key[T]{owner, account}, new(T))
	return changes.(*T)
}
