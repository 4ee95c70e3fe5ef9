package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
)

// ErrUnfinished means that a store holds only part of a restore or an import.
var ErrUnfinished = errors.New("`trellis store restore` or `import` was interrupted: run it again")

const unfinishedPrefix = "trellis.unfinished/"

// UnfinishedKey returns the key of the marker document that exists while a log is being restored or imported.
func UnfinishedKey(log storage.LogID) []byte { return []byte(unfinishedPrefix + log.String()) }

// Finished fails with ErrUnfinished if the store must be neither served nor copied. It ignores damaged documents, which
// are reported to the code that reads them.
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
