package stopped

import (
	"bytes"
	"context"
	"errors"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

// Findings is the result of examining a store.
type Findings struct {
	Logs, Records, Documents, Bytes uint64
	Damage                          []storage.Damage
	Cuts                            []storage.LogInfo // where acknowledged records may be lost
}

// Damaged reports whether anything is damaged or cut off.
func (f *Findings) Damaged() bool { return len(f.Damage)+len(f.Cuts) > 0 }

// add records damage unless it is already covered.
func (f *Findings) add(d storage.Damage) {
	for _, known := range f.Damage {
		sameLog := known.Log == d.Log && known.Range.First <= d.Range.First && d.Range.Last <= known.Range.Last
		if sameLog && bytes.Equal(known.Key, d.Key) && (d.Key != nil || d.Range != storage.Range{}) {
			return
		}
	}
	f.Damage = append(f.Damage, d)
}

// Examine reads all records and documents, and runs the driver's own check.
func Examine(ctx context.Context, s *store.Store, progress func(transfer.Progress)) (*Findings, error) {
	session, opening := s.Session()
	f := new(Findings)
	var logs []storage.LogInfo
	var at transfer.Progress
	err := storage.EachLog(ctx, session, func(l *storage.LogInfo) error {
		logs = append(logs, *l)
		at.Of += l.Count
		if l.Cut != nil && l.Cut.Acknowledged { // an unacknowledged cut is only a torn write after a crash
			f.Cuts = append(f.Cuts, *l)
		}
		for _, r := range l.Damage {
			f.add(storage.Damage{Log: l.ID, Range: r, Where: "store " + s.Name(), Why: "known to be damaged"})
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, d := range opening.Damage {
		f.add(d)
	}
	for i := range logs {
		f.Logs++
		if err := f.log(ctx, session, &logs[i], &at, progress); err != nil {
			return nil, err
		}
	}
	f.Documents, err = s.CheckDocuments(ctx, f.add)
	if err != nil {
		return nil, err
	}
	return f, f.slices(ctx, session)
}

// log reads a log, and skips damaged ranges.
func (f *Findings) log(
	ctx context.Context, s storage.Reader, l *storage.LogInfo, at *transfer.Progress, progress func(transfer.Progress),
) error {
	for next := l.First; next <= l.Last; {
		err := storage.EachRecord(ctx, s, l.ID, storage.Range{First: next, Last: l.Last},
			func(records []storage.Record) error {
				f.Records += uint64(len(records))
				for i := range records {
					f.Bytes += uint64(records[i].Size())
				}
				next = records[len(records)-1].Seq + 1
				at.Records, at.Log = f.Records, l.Label
				progress(*at)
				return nil
			})
		var damage *storage.DamageError
		switch {
		case err == nil:
			return nil
		case !errors.As(err, &damage) || damage.Range.Last < next:
			return err
		}
		f.add(damage.Damage)
		next = damage.Range.Last + 1
	}
	return nil
}

// slices runs the driver's check, which covers data that no read reaches.
func (f *Findings) slices(ctx context.Context, s storage.Store) error {
	const budget = 64 << 20
	for cursor := []byte(nil); ; {
		slice, err := s.Check(ctx, cursor, budget)
		if err != nil {
			return err
		}
		for _, d := range slice.Damage {
			f.add(d)
		}
		cursor = slice.Cursor
		if cursor == nil {
			return nil
		}
	}
}
