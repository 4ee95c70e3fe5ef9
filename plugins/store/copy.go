package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// CopyTo copies all logs and documents to another store, and leaves this one unchanged. transfer copies and verifies
// the data. No server may use either store.
func (s *Store) CopyTo(ctx context.Context, c *Catalogue, to *Store, transfer func(storage.Reader) error) error {
	if err := s.notEmpty(ctx); err != nil {
		return err
	}
	if err := s.deleteStaleReplicas(ctx, c, to); err != nil {
		return err
	}
	source, _ := s.Session()
	if err := transfer(withoutDocuments{source, [][]byte{incarnationKey}}); err != nil {
		return err
	}
	return s.passIncarnation(ctx, to)
}

// deleteStaleReplicas deletes old copies from the target if this store was earlier copied from it. Raft's documents
// always have revision 1, so a transfer could not tell that those in the target are older.
func (s *Store) deleteStaleReplicas(ctx context.Context, c *Catalogue, to *Store) error {
	if len(c.In(s.name)) == 0 || len(c.In(to.name)) > 0 {
		return nil
	}
	ours, _, err := s.checkIncarnation(ctx, bootID())
	if err != nil || ours.ID == 0 {
		return err
	}
	theirs, _, err := to.checkIncarnation(ctx, bootID())
	if err != nil || theirs.ID != ours.ID {
		return err
	}
	return deleteFrom(ctx, to, s)
}

// passIncarnation is called after a complete copy. It gives the incarnation to a target that holds nothing else, so
// that the replicas stay members of their groups. In any other target they rejoin as new members.
func (s *Store) passIncarnation(ctx context.Context, to *Store) error {
	stored, ended, err := s.checkIncarnation(ctx, bootID())
	if err != nil || stored.ID == 0 || ended != "" {
		return err
	}
	copied, err := s.allLogs(ctx)
	if err != nil {
		return err
	}
	held, err := to.allLogs(ctx)
	if err != nil || len(held) != len(copied) {
		return err
	}
	return to.putIncarnation(ctx, incarnationDocument{ID: stored.ID})
}

// errEmpty is returned for a migration whose source holds no data.
var errEmpty = errors.New("nothing to migrate")

// notEmpty fails if the store has no log, and no document but those that identify it.
func (s *Store) notEmpty(ctx context.Context) error {
	empty := true
	if err := s.eachDeletion(ctx, func(storage.Op) { empty = false }); err != nil || !empty {
		return err
	}
	return fmt.Errorf("%w: store %q is empty", errEmpty, s.name)
}

// withoutIdentity hides the documents that identify a store, and so belong in no other.
func withoutIdentity(r storage.Reader) storage.Reader {
	return withoutDocuments{r, [][]byte{incarnationKey, dataIDKey}}
}

// withoutDocuments hides the documents with the given keys.
type withoutDocuments struct {
	storage.Reader
	keys [][]byte
}

// Documents implements storage.Reader. It keeps pages full, because a short page ends a listing.
func (r withoutDocuments) Documents(ctx context.Context, from, to []byte, n int) ([]storage.Document, error) {
	var kept []storage.Document
	for len(kept) < n {
		wanted := n - len(kept)
		page, err := r.Reader.Documents(ctx, from, to, wanted)
		if err != nil {
			return nil, err
		}
		for _, d := range page {
			from = keyAfter(d.Key)
			if !slices.ContainsFunc(r.keys, func(key []byte) bool { return bytes.Equal(key, d.Key) }) {
				kept = append(kept, d)
			}
		}
		if len(page) < wanted {
			break
		}
	}
	return kept, nil
}
