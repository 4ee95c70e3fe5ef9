package store

import (
	"bytes"
	"context"
	"errors"

	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/storage"
)

// CheckDocuments reads all documents, calls found for each damaged one, and returns the number of intact ones.
func (s *Store) CheckDocuments(ctx context.Context, found func(storage.Damage)) (whole uint64, err error) {
	const page = 256
	var damage *storage.DamageError
	for next := []byte(nil); ; {
		list, err := s.inner.Documents(ctx, next, nil, page)
		for i := range list {
			next = keyAfter(list[i].Key)
			switch {
			case bytes.Equal(list[i].Key, envelopeKey):
			case errors.As(s.openDocument(&list[i]), &damage):
				found(damage.Damage)
			case !bytes.Equal(list[i].Key, successorKey):
				whole++
			}
		}
		switch {
		case errors.As(err, &damage) && damage.Key != nil && bytes.Compare(damage.Key, next) >= 0:
			found(damage.Damage)
			next = keyAfter(damage.Key)
		case err != nil || len(list) < page:
			return whole, err
		}
	}
}

// StoredKey returns the key as the driver stores it and as damage reports show it. In a sealed store that is a hash.
func (s *Store) StoredKey(key []byte) []byte {
	if s.sealer == nil {
		return key
	}
	return s.sealer.Key(key)
}

// Deletion returns the operation that deletes a document by its stored key.
func (s *Store) Deletion(stored []byte) storage.Op {
	if s.sealer != nil {
		stored = seal.Stored(stored)
	}
	return storage.Op{Kind: storage.Delete, Document: storage.Document{Key: stored}}
}
