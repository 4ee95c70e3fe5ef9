package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/hostid"
	"github.com/trellismq/trellis/sdk/storage"
)

// CopyTo copies all logs and documents to another store. This one keeps them as an old copy, which no server serves.
// transfer copies and verifies the data. No server may use either store.
func (s *Store) CopyTo(ctx context.Context, c *Catalogue, to *Store, transfer func(storage.Reader) error) error {
	if err := s.notEmpty(ctx); err != nil {
		return err
	}
	if err := s.prepareCopy(ctx, c, to); err != nil {
		return err
	}
	source, _ := s.revealingSession()
	err := transfer(withoutDocuments{source, [][]byte{incarnationKey}})
	if err != nil && s.Successor() != "" {
		return fmt.Errorf("%w (%w)", s.oldCopyError(), err)
	}
	if err != nil {
		return err
	}
	if err := s.passIncarnation(ctx, to); err != nil {
		return err
	}
	return s.handOver(ctx, to)
}

// prepareCopy makes sure that nothing comes back which was deleted since an earlier migration.
func (s *Store) prepareCopy(ctx context.Context, c *Catalogue, to *Store) error {
	if s.Successor() != "" {
		return s.checkRepeatable(ctx, to)
	}
	if err := to.checkSuccessor(s); err != nil {
		return fmt.Errorf("%w. To replace it anyway, delete the data of %q first", err, to.name)
	}
	common, own, err := to.partition(ctx, s)
	if err != nil {
		return err
	}
	// Earlier releases have not marked their old copies, but the catalogue shows them.
	inUseHere := func(i item) bool {
		where, _ := c.Where(i.log)
		return i.isLog && where == s.name
	}
	unused := len(c.In(to.name)) == 0 && (len(common)+len(own) == 0 || slices.ContainsFunc(common, inUseHere))
	if to.Successor() == "" && !unused {
		return to.listOwnLogs(c, own)
	}
	if err := to.setSuccessor(ctx, s.name, ""); err != nil {
		return err
	}
	// Revisions do not show which document is newer: those of Raft never change. Common logs let the transfer resume.
	documents := slices.DeleteFunc(common, func(i item) bool { return i.isLog })
	return to.deleteItems(ctx, slices.Concat(documents, own))
}

// checkRepeatable lets an old copy be the source only to finish or repeat its own migration, and only while the target
// has deleted none of it.
func (s *Store) checkRepeatable(ctx context.Context, to *Store) error {
	if s.Successor() != to.name || to.Successor() != "" && to.Successor() != s.name {
		return s.oldCopyError()
	}
	_, own, err := s.partition(ctx, to)
	if err == nil && len(own) > 0 {
		return s.oldCopyError()
	}
	return err
}

// listOwnLogs adds a target's unlisted logs to the catalogue, as a start would. A resumed copy then does not take the
// target for an old copy.
func (s *Store) listOwnLogs(c *Catalogue, own []item) error {
	for _, i := range own {
		if _, listed := c.Where(i.log); !i.isLog || listed {
			continue
		}
		if err := c.Place(i.log, s.name, ""); err != nil {
			return err
		}
	}
	return nil
}

// passIncarnation is called after a complete copy. It gives the incarnation to a target that holds nothing else, so
// that the replicas stay members of their groups. In any other target they rejoin as new members.
func (s *Store) passIncarnation(ctx context.Context, to *Store) error {
	stored, ended, err := s.checkIncarnation(ctx, hostid.Boot())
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
	if items, err := s.contents(ctx); err != nil || len(items) > 0 {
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
