package jwt

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/sdk/auth"
)

// memory holds the preloaded JWTs by account. It is immutable: a pushed JWT lives only in the authenticator, until the
// server stops.
type memory map[string]string

func (m memory) load(_ context.Context, key string) (string, error) {
	if text, ok := m[key]; ok {
		return text, nil
	}
	return "", auth.ErrUnknownAccount
}

func (memory) save(d *document, _ auth.Origin, inUse bool) (auth.Saved, error) {
	return auth.Saved{Account: d.key, Skipped: !inUse, Changed: inUse}, nil
}

func (memory) list() ([]auth.Kept, error)             { return nil, errors.ErrUnsupported }
func (memory) remove(string, *deletion) (bool, error) { return false, errors.ErrUnsupported }
func (memory) checkDelete() error                     { return errors.ErrUnsupported }
func (memory) shared() bool                           { return false }
func (memory) awaitsSystem() bool                     { return false }
func (memory) close() error                           { return nil }
