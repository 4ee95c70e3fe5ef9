package bolt

import (
	"context"
	"encoding/binary"
	"errors"

	"go.etcd.io/bbolt"

	"github.com/trellismq/trellis/sdk/storage"
)

// boltFile is an open file. It implements storage.Applier.
type boltFile struct {
	path       string
	db         *bbolt.DB
	unwritable error // why the file can only be read
}

var _ storage.Applier = (*boltFile)(nil)

// The buckets.
var (
	aboutBucket     = []byte("about")
	documentsBucket = []byte("documents")
	logsBucket      = []byte("logs")
)

// stateKey is the key of the store's state in aboutBucket.
var stateKey = []byte("state")

// Reopen starts a new epoch, and records it before the first batch.
func (f *boltFile) Reopen(context.Context) (storage.Opening, error) {
	opening := storage.Opening{Class: storage.SurvivesPower, Unwritable: f.unwritable}
	if f.unwritable != nil {
		err := f.db.View(func(tx *bbolt.Tx) error {
			opening.Previous = readState(tx)
			opening.Epoch = opening.Previous.Epoch + 1
			return nil
		})
		return opening, err
	}
	err := f.db.Update(func(tx *bbolt.Tx) error {
		for _, name := range [][]byte{aboutBucket, documentsBucket, logsBucket} {
			if _, err := tx.CreateBucketIfNotExists(name); err != nil {
				return err
			}
		}
		about := tx.Bucket(aboutBucket)
		opening.Previous = readState(tx)
		opening.Epoch = max(opening.Previous.Epoch, getUint(about, epochKey)) + 1
		return putUint(about, epochKey, opening.Epoch)
	})
	if err != nil {
		return storage.Opening{}, mapError(err, f.path)
	}
	return opening, nil
}

// epochKey is the key of the latest epoch.
var epochKey = []byte("epoch")

func getUint(b *bbolt.Bucket, key []byte) uint64 {
	if v := b.Get(key); len(v) == 8 {
		return binary.BigEndian.Uint64(v)
	}
	return 0
}

func putUint(b *bbolt.Bucket, key []byte, n uint64) error {
	return b.Put(key, binary.BigEndian.AppendUint64(nil, n))
}

// readState returns the store's state, which is zero for a new store.
func readState(tx *bbolt.Tx) (s storage.State) {
	about := tx.Bucket(aboutBucket)
	if about == nil {
		return s
	}
	v := about.Get(stateKey)
	for _, n := range [...]*uint64{&s.Epoch, &s.Number, &s.Logs, &s.Records, &s.Bytes, &s.Documents} {
		if len(v) < 8 {
			break
		}
		*n, v = binary.BigEndian.Uint64(v), v[8:]
	}
	return s
}

func writeState(tx *bbolt.Tx, s *storage.State) error {
	var v []byte
	for _, n := range [...]uint64{s.Epoch, s.Number, s.Logs, s.Records, s.Bytes, s.Documents} {
		v = binary.BigEndian.AppendUint64(v, n)
	}
	return tx.Bucket(aboutBucket).Put(stateKey, v)
}

// Sync has nothing to do: every transaction is synced.
func (f *boltFile) Sync(context.Context) error { return nil }

// Close implements storage.Applier.
func (f *boltFile) Close(context.Context) (storage.State, error) {
	var state storage.State
	err := f.db.View(func(tx *bbolt.Tx) error {
		state = readState(tx)
		return nil
	})
	return state, errors.Join(err, f.db.Close())
}
