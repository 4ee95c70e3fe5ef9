package bolt

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math"

	"go.etcd.io/bbolt"

	"github.com/trellismq/trellis/sdk/storage"
)

// The default limits of a page.
const (
	pageRecords = 1024
	pageBytes   = 1 << 20
)

// page is a page that is being filled.
type page struct {
	query *storage.Query
	frame *storage.Frame
	bytes int
}

// Read implements storage.Applier.
func (f *boltFile) Read(_ context.Context, q *storage.Query, frame *storage.Frame) error {
	frame.Reset()
	return f.db.View(func(tx *bbolt.Tx) error {
		log := tx.Bucket(logsBucket).Bucket(q.Log[:])
		if log == nil {
			return storage.ErrNoLog
		}
		p, records := &page{query: q, frame: frame}, log.Bucket(recordsBucket)
		switch {
		case len(q.Seqs) > 0:
			return p.listed(records)
		case q.Reverse:
			return p.backwards(records.Cursor())
		}
		return p.forwards(records.Cursor())
	})
}

func (p *page) forwards(c *bbolt.Cursor) error {
	last := cmp.Or(p.query.To, math.MaxUint64)
	for key, v := c.Seek(recordKey(p.query.From)); key != nil; key, v = c.Next() {
		seq := binary.BigEndian.Uint64(key)
		if seq > last {
			break
		}
		if more, err := p.add(seq, v, seq); !more {
			return err
		}
	}
	return nil
}

func (p *page) backwards(c *bbolt.Cursor) error {
	last := cmp.Or(p.query.To, math.MaxUint64)
	key, v := c.Seek(recordKey(last))
	if key == nil {
		key, v = c.Last()
	} else if binary.BigEndian.Uint64(key) > last {
		key, v = c.Prev()
	}
	for ; key != nil; key, v = c.Prev() {
		seq := binary.BigEndian.Uint64(key)
		if seq < p.query.From {
			break
		}
		if more, err := p.add(seq, v, seq); !more {
			return err
		}
	}
	return nil
}

func (p *page) listed(records *bbolt.Bucket) error {
	for i, seq := range p.query.Seqs {
		if v := records.Get(recordKey(seq)); v != nil {
			if more, err := p.add(seq, v, uint64(i)); !more {
				return err
			}
		}
	}
	return nil
}

// add adds a record to the page. If the page ends before it, the query resumes at next.
func (p *page) add(seq uint64, v []byte, next uint64) (more bool, err error) {
	var r storage.Record
	damage := readRecord(seq, v, &r)
	if n := len(p.frame.Records); n > 0 {
		maxRecords, maxBytes := cmp.Or(p.query.MaxRecords, pageRecords), cmp.Or(p.query.MaxBytes, pageBytes)
		if n >= maxRecords || p.bytes+r.Size() > maxBytes || damage != nil {
			p.frame.More, p.frame.Next = true, next
			return false, nil
		}
	}
	if damage != nil {
		return false, &storage.DamageError{Damage: damagedRecord(p.query.Log, seq, v, damage)}
	}
	p.frame.Add(&r, p.query.Fields)
	p.bytes += r.Size()
	return true, nil
}

// Logs implements storage.Applier.
func (f *boltFile) Logs(_ context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	var list []storage.LogInfo
	err := f.db.View(func(tx *bbolt.Tx) error {
		logs := tx.Bucket(logsBucket)
		c := logs.Cursor()
		for key, _ := c.Seek(from[:]); key != nil && len(list) < n; key, _ = c.Next() {
			log := logs.Bucket(key)
			h, err := readLogHeader(log.Get(headKey))
			if err != nil {
				return fmt.Errorf("log %x: %w", key, err)
			}
			info := storage.LogInfo{ID: storage.LogID(key), Label: h.label}
			info.First = h.last + 1
			info.Last = h.last
			info.Count = h.count
			info.Bytes = h.bytes
			if first, _ := log.Bucket(recordsBucket).Cursor().First(); first != nil {
				info.First = binary.BigEndian.Uint64(first)
			}
			list = append(list, info)
		}
		return nil
	})
	return list, err
}

// Documents implements storage.Applier.
func (f *boltFile) Documents(_ context.Context, from, to []byte, n int) ([]storage.Document, error) {
	var list []storage.Document
	err := f.db.View(func(tx *bbolt.Tx) error {
		c := tx.Bucket(documentsBucket).Cursor()
		for key, v := c.Seek(from); key != nil && len(list) < n; key, v = c.Next() {
			if to != nil && bytes.Compare(key, to) >= 0 {
				break
			}
			d, damage := readDocument(key, v)
			if damage != nil {
				return &storage.DamageError{Damage: damagedDocument(key, v, damage)}
			}
			list = append(list, d)
		}
		return nil
	})
	return list, err
}
