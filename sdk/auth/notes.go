package auth

import (
	"context"
	"sync"
)

type notesKey struct{}

// WithNotes returns a context for [Driver.Open] in which [Notes] finds these.
func WithNotes(ctx context.Context, notes *sync.Map) context.Context {
	return context.WithValue(ctx, notesKey{}, notes)
}

// Notes returns, of the context of [Driver.Open], what an authenticator shares with the one
// whose place it takes in a reload. Open must not change them: the reload may yet fail. A driver
// that is not compiled in begins with empty notes each time.
func Notes(ctx context.Context) *sync.Map {
	if notes, ok := ctx.Value(notesKey{}).(*sync.Map); ok {
		return notes
	}
	return new(sync.Map)
}
