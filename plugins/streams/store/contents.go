package store

import (
	"context"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// deletionBatch is the number of logs and documents that one batch deletes.
const deletionBatch = 256

// item is a document or a log.
type item struct {
	isLog    bool
	document string
	log      storage.LogID
}

// contents lists a store's data, documents first. It leaves out the documents that identify the store.
func (s *Store) contents(ctx context.Context) (items []item, err error) {
	session, _ := s.revealingSession()
	defer session.Close(ctx) //nolint:errcheck // nothing was written
	err = storage.EachDocument(ctx, withoutIdentity(session), func(d *storage.Document) error {
		items = append(items, item{document: string(d.Key)})
		return nil
	})
	if err != nil {
		return nil, err
	}
	err = storage.EachLog(ctx, session, func(l *storage.LogInfo) error {
		items = append(items, item{isLog: true, log: l.ID})
		return nil
	})
	return items, err
}

// partition divides the store's contents by whether another store has them too.
func (s *Store) partition(ctx context.Context, other *Store) (common, own []item, err error) {
	theirs, err := other.contents(ctx)
	if err != nil {
		return nil, nil, err
	}
	listed := make(map[item]bool, len(theirs))
	for _, i := range theirs {
		listed[i] = true
	}
	ours, err := s.contents(ctx)
	for _, i := range ours {
		if listed[i] {
			common = append(common, i)
		} else {
			own = append(own, i)
		}
	}
	return common, own, err
}

// deleteFrom deletes those documents and logs of target that source has too.
func deleteFrom(ctx context.Context, target, source *Store) error {
	common, _, err := target.partition(ctx, source)
	if err != nil {
		return err
	}
	return target.deleteItems(ctx, common)
}

func (s *Store) deleteItems(ctx context.Context, items []item) error {
	for batch := range slices.Chunk(items, deletionBatch) {
		ops := make([]storage.Op, len(batch))
		for n, i := range batch {
			ops[n] = storage.Op{Kind: storage.Drop, Log: i.log}
			if !i.isLog {
				ops[n] = storage.Op{Kind: storage.Delete, Document: storage.Document{Key: []byte(i.document)}}
			}
		}
		if err := s.writeSynced(ctx, ops...); err != nil {
			return err
		}
	}
	return nil
}
