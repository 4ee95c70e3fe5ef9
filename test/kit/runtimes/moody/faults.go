package moody

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// Break makes every commit of the store in a folder fail, until mend is called.
func Break(dir string) (mend func() error, err error) {
	path := filepath.Join(dir, brokenFile)
	return func() error { return os.Remove(path) }, os.WriteFile(path, nil, 0o600)
}

// Unlock releases the locks of the stores below a folder, for a kill. WASM has no lock that ends with its holder.
func Unlock(parent string) error {
	stores, err := os.ReadDir(parent)
	for _, s := range stores {
		err = errors.Join(err, os.RemoveAll(filepath.Join(parent, s.Name(), lockFile)))
	}
	return err
}

func (s *store) broken() error {
	if _, err := os.Stat(s.path(brokenFile)); err != nil {
		return nil
	}
	return fmt.Errorf("%w: %w", storage.ErrFull, errInjected)
}

// Damage makes a record of the closed store in a folder unreadable, until it is removed or repaired.
func Damage(dir string, log storage.LogID, seq uint64) error {
	text, err := json.Marshal(storage.Damage{Log: log, Range: storage.Range{First: seq, Last: seq}, Where: journalFile, Why: errInjected.Error()})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, damageFile), text, 0o600)
}

func (s *store) readDamage() error {
	text, err := os.ReadFile(s.path(damageFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	d := new(storage.Damage)
	s.damage.Store(d)
	return json.Unmarshal(text, d)
}

// heal forgets the damage if a batch has removed or repaired its record.
func (s *store) heal(b *storage.Batch) error {
	d := s.damage.Load()
	if d == nil || !slices.ContainsFunc(b.Ops, func(op storage.Op) bool { return heals(&op, d) }) {
		return nil
	}
	s.damage.Store(nil)
	return os.Remove(s.path(damageFile))
}

func heals(op *storage.Op, d *storage.Damage) bool {
	removes := slices.ContainsFunc(op.Ranges, func(r storage.Range) bool { return r.Contains(d.Range.First) })
	return op.Log == d.Log && (removes || op.Kind == storage.Repair && damaged(op.Records, d) >= 0)
}

// damaged is the index of the damaged record, -1 if it is not among these.
func damaged(records []storage.Record, d *storage.Damage) int {
	return slices.IndexFunc(records, func(r storage.Record) bool { return d.Range.Contains(r.Seq) })
}

func (s *store) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	short := *q
	if s.pages.Add(1)%2 == 0 {
		short.MaxRecords = 1
	}
	d := s.damage.Load()
	if err := s.Store.Read(ctx, &short, f); err != nil || d == nil || d.Log != q.Log {
		return err
	}
	switch at := damaged(f.Records, d); {
	case at == 0:
		f.Reset()
		return &storage.DamageError{Damage: *d}
	case at > 0:
		short.MaxRecords = at
		return s.Store.Read(ctx, &short, f)
	}
	return nil
}

func (s *store) Check(ctx context.Context, cursor []byte, budget int64) (storage.CheckSlice, error) {
	slice, err := s.Store.Check(ctx, cursor, budget)
	if d := s.damage.Load(); d != nil && len(cursor) == 0 {
		slice.Damage = append(slice.Damage, *d)
	}
	return slice, err
}
