package deletions

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// A document's key has the hash of its content, so the documents of several backups never conflict in one store.
const (
	keyPrefix = "trellis.deleted/"
	keysEnd   = "trellis.deleted0"
)

// ForBackup returns a reader of a store that also lists the record of a store directory, unless that is empty.
func ForBackup(store storage.Reader, dir string) (storage.Reader, error) {
	r, err := Open(dir)
	if err != nil {
		return nil, fmt.Errorf("reading the list of deleted streams: %w", err)
	}
	if len(r.content) == 0 {
		return store, nil
	}
	hash := sha256.Sum256(r.content)
	key := fmt.Appendf(nil, "%s%x", keyPrefix, hash[:8])
	return withDocument{store, storage.Document{Key: key, Value: r.content, Revision: 1}}, nil
}

// withDocument adds one document to a store.
type withDocument struct {
	storage.Reader
	added storage.Document
}

func (w withDocument) Documents(ctx context.Context, from, to []byte, n int) ([]storage.Document, error) {
	list, err := w.Reader.Documents(ctx, from, to, n)
	if err != nil {
		return nil, err
	}
	key := w.added.Key
	inRange := bytes.Compare(key, from) >= 0 && (to == nil || bytes.Compare(key, to) < 0)
	i, stored := slices.BinarySearchFunc(list, key, func(d storage.Document, key []byte) int {
		return bytes.Compare(d.Key, key)
	})
	if !inRange || stored {
		return list, nil
	}
	list = slices.Insert(slices.Clip(list), i, w.added)
	return list[:min(len(list), n)], nil
}

// AddRestored adds the deletions that restored backups have left in a store. They stay out of the file.
func (r *Record) AddRestored(ctx context.Context, store storage.Reader) error {
	for from := []byte(keyPrefix); ; {
		list, err := store.Documents(ctx, from, []byte(keysEnd), 1)
		if err != nil || len(list) == 0 {
			return err
		}
		r.mu.Lock()
		r.learn(list[0].Value)
		r.mu.Unlock()
		from = append(bytes.Clone(list[0].Key), 0)
	}
}
