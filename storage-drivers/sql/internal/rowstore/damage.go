package rowstore

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// damagedRecord records and describes a record with a wrong checksum.
func (s *Store) damagedRecord(log storage.LogID, r *storage.Record) storage.Damage {
	s.mu.Lock()
	defer s.mu.Unlock()
	no := int64(0)
	if row := s.logs[log]; row != nil {
		damage := s.damage[log]
		damage.Add(storage.Range{First: r.Seq, Last: r.Seq})
		s.damage[log] = damage
		no = row.no
	}
	return storage.Damage{
		Log: log, Range: storage.Range{First: r.Seq, Last: r.Seq}, Bytes: uint64(r.Size()), Acknowledged: true,
		Where: fmt.Sprintf("table %srecords, log = %d and seq = %d", s.config.Prefix, no, r.Seq),
		Why:   "the row does not match its checksum",
	}
}

// damagedDocument describes a document with a wrong checksum.
func (s *Store) damagedDocument(d *storage.Document) storage.Damage {
	return storage.Damage{
		Key: d.Key, Bytes: uint64(len(d.Value)), Acknowledged: true,
		Where: fmt.Sprintf("table %sdocuments, name = %q", s.config.Prefix, d.Key),
		Why:   "the row does not match its checksum",
	}
}

// damaged lists what is known to be damaged in a log.
func (s *Store) damaged(log storage.LogID) []storage.Range {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Clone(s.damage[log])
}

// heal forgets damage in a range. The caller holds mu.
func (s *Store) heal(log storage.LogID, r storage.Range) {
	damage := s.damage[log]
	damage.Remove(r)
	s.damage[log] = damage
	if len(damage) == 0 {
		delete(s.damage, log)
	}
}

// failed wraps a reader's error. Corruption that the database reports becomes a damage error.
func (s *Store) failed(doing string, err error) error {
	if err != nil && s.tables.Fault(err) == Corrupt {
		return corruption(err)
	}
	return s.mapError(doing, err)
}

// corruption describes damage that the database itself has reported.
func corruption(err error) error {
	return &storage.DamageError{Where: "the database", Why: err.Error(), Acknowledged: true}
}
