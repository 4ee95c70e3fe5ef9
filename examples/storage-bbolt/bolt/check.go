package bolt

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/trellismq/trellis/sdk/storage"
)

func damagedRecord(log storage.LogID, seq uint64, v []byte, why error) storage.Damage {
	return storage.Damage{
		Log: log, Range: storage.Range{First: seq, Last: seq}, Where: fmt.Sprintf("log %v, record %d", log, seq),
		Bytes: uint64(len(v)), Why: why.Error(), Acknowledged: true,
	}
}

func damagedDocument(key, v []byte, why error) storage.Damage {
	return storage.Damage{
		Key:          bytes.Clone(key),
		Where:        fmt.Sprintf("document %q", key),
		Bytes:        uint64(len(v)),
		Why:          why.Error(),
		Acknowledged: true,
	}
}

// Check implements storage.Applier. It checks documents first, then logs. A cursor is a kind byte followed by a
// document's key, or by a log's id and a sequence.
func (f *boltFile) Check(_ context.Context, cursor []byte, budget int64) (storage.CheckSlice, error) {
	c := &check{budget: budget}
	err := f.db.View(func(tx *bbolt.Tx) error {
		kind, from := byte(inDocuments), []byte(nil)
		if len(cursor) > 0 {
			kind, from = cursor[0], cursor[1:]
		}
		if kind == inDocuments {
			if c.documents(tx.Bucket(documentsBucket), from) {
				return nil
			}
			from = nil
		}
		c.logs(tx.Bucket(logsBucket), from)
		return nil
	})
	return c.found, err
}

// The kind bytes of cursors.
const (
	inDocuments = 'd'
	inLogs      = 'l'
)

// check is the state of one call of Check.
type check struct {
	budget int64
	found  storage.CheckSlice
}

// spent reports whether the budget is used up. If so, it sets the cursor to the given position.
func (c *check) spent(kind byte, at ...[]byte) bool {
	if c.found.Bytes < c.budget {
		return false
	}
	c.found.Cursor = append([]byte{kind}, bytes.Join(at, nil)...)
	return true
}

func (c *check) documents(documents *bbolt.Bucket, from []byte) (spent bool) {
	cursor := documents.Cursor()
	for key, v := cursor.Seek(from); key != nil; key, v = cursor.Next() {
		if c.spent(inDocuments, key) {
			return true
		}
		c.found.Bytes += int64(len(v))
		if _, damage := readDocument(key, v); damage != nil {
			c.found.Damage = append(c.found.Damage, damagedDocument(key, v, damage))
		}
	}
	return false
}

func (c *check) logs(logs *bbolt.Bucket, from []byte) {
	var id storage.LogID
	seq := from[copy(id[:], from):]
	cursor := logs.Cursor()
	for key, _ := cursor.Seek(id[:]); key != nil; key, _ = cursor.Next() {
		if !bytes.Equal(key, id[:]) {
			seq = nil
		}
		if c.records(storage.LogID(key), logs.Bucket(key).Bucket(recordsBucket), seq) {
			return
		}
	}
}

func (c *check) records(log storage.LogID, records *bbolt.Bucket, from []byte) (spent bool) {
	cursor := records.Cursor()
	for key, v := cursor.Seek(from); key != nil; key, v = cursor.Next() {
		if c.spent(inLogs, log[:], key) {
			return true
		}
		c.found.Bytes += int64(len(v))
		var r storage.Record
		if damage := readRecord(binary.BigEndian.Uint64(key), v, &r); damage != nil {
			c.found.Damage = append(c.found.Damage, damagedRecord(log, binary.BigEndian.Uint64(key), v, damage))
		}
	}
	return false
}
