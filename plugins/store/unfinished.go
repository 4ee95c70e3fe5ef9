package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
)

// ErrUnfinished: a store holds a part of what was to be written into it.
var ErrUnfinished = errors.New("`trellis store restore` or `import` was interrupted: run it again")

const unfinishedPrefix = "trellis.unfinished/"

// UnfinishedKey is the key of a document that a store has while a log is being restored or imported.
func UnfinishedKey(log storage.LogID) []byte { return []byte(unfinishedPrefix + log.String()) }

// Finished fails with ErrUnfinished if the store must be neither served nor copied. Damage is left to those who need the documents.
func (s *Store) Finished(ctx context.Context) error {
	marks, err := s.documents(ctx, s.inner, []byte(unfinishedPrefix), []byte(unfinishedPrefix+"\xff"), 1)
	var damage *storage.DamageError
	switch {
	case len(marks) > 0:
		return fmt.Errorf("store %q, log %s: %w", s.name, marks[0].Key[len(unfinishedPrefix):], ErrUnfinished)
	case err != nil && !errors.As(err, &damage):
		return fmt.Errorf("store %q: %w", s.name, err)
	}
	return nil
}
