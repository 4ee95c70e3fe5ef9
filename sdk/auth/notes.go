package auth

import (
	"context"
	"sync"
)

type notesKey struct{}

// WithNotes returns a context for [Driver.Open] from which [Notes] returns notes.
func WithNotes(ctx context.Context, notes *sync.Map) context.Context {
	return context.WithValue(ctx, notesKey{}, notes)
}

// Notes returns the state that an authenticator shares with the one that it replaces in a reload. ctx is the context of
// [Driver.Open]. Open must not modify the map, because the reload may still fail. A driver that is not compiled in gets
// an empty map each time.
func Notes(ctx context.Context) *sync.Map {
	if notes, ok := ctx.Value(notesKey{}).(*sync.Map); ok {
		return notes
	}
	return new(sync.Map)
}
