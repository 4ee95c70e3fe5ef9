package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/terminal"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/plugins/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

// errDamaged is returned after the damage has been printed.
var errDamaged = errors.New("the store is damaged")

func verifyCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "verify",
		Usage: "verify all checksums of a store",
		Description: `Prints a line for each damaged or truncated item. The exit code is 0 only if there is none.

   trellis store verify -c server.conf --store main`,
		Flags: []cli.Flag{configFlag(), storeFlag()},
		Action: action(drivers, func(ctx context.Context, cmd *cli.Command, s *storeSet) error {
			opened, err := s.store(ctx, cmd.String("store"))
			if err != nil {
				return err
			}
			found, err := examine(ctx, opened, newBar(cmd.Root().ErrWriter))
			if err != nil {
				return err
			}
			found.print(cmd.Root().Writer)
			if found.damaged() {
				return errDamaged
			}
			return opened.Finished(ctx)
		}),
	}
}

// findings is the result of examining a store.
type findings struct {
	logs, records, documents, bytes uint64
	damage                          []storage.Damage
	cuts                            []storage.LogInfo // where acknowledged records may be lost
}

func (f *findings) damaged() bool { return len(f.damage)+len(f.cuts) > 0 }

func (f *findings) print(out io.Writer) {
	for i := range f.damage {
		fmt.Fprintf(out, "%v\n", &storage.DamageError{Damage: f.damage[i]})
	}
	for _, l := range f.cuts {
		fmt.Fprintf(out, "log %v was cut off after %d (%d bytes); acknowledged records may be lost\n",
			l.ID, l.Cut.After, l.Cut.Bytes)
	}
	fmt.Fprintf(out, "%s, %s, %s, %s: %d damaged, %d cut off\n",
		terminal.Counted(f.logs, "log"), terminal.Counted(f.records, "record"),
		size(f.bytes), terminal.Counted(f.documents, "document"), len(f.damage), len(f.cuts))
}

// add records damage unless it is already covered.
func (f *findings) add(d storage.Damage) {
	for _, known := range f.damage {
		sameLog := known.Log == d.Log && known.Range.First <= d.Range.First && d.Range.Last <= known.Range.Last
		if sameLog && bytes.Equal(known.Key, d.Key) && (d.Key != nil || d.Range != storage.Range{}) {
			return
		}
	}
	f.damage = append(f.damage, d)
}

// examine reads all records and documents, and runs the driver's own check.
func examine(ctx context.Context, s *store.Store, progress *bar) (*findings, error) {
	defer progress.end()
	session, opening := s.Session()
	f := new(findings)
	var logs []storage.LogInfo
	var at transfer.Progress
	err := storage.EachLog(ctx, session, func(l *storage.LogInfo) error {
		logs = append(logs, *l)
		at.Of += l.Count
		if l.Cut != nil && l.Cut.Acknowledged { // an unacknowledged cut is only a torn write after a crash
			f.cuts = append(f.cuts, *l)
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
		f.logs++
		if err := f.log(ctx, session, &logs[i], &at, progress); err != nil {
			return nil, err
		}
	}
	f.documents, err = s.CheckDocuments(ctx, f.add)
	if err != nil {
		return nil, err
	}
	return f, f.slices(ctx, session)
}

// log reads a log, and skips damaged ranges.
func (f *findings) log(
	ctx context.Context, s storage.Reader, l *storage.LogInfo, at *transfer.Progress, progress *bar,
) error {
	for next := l.First; next <= l.Last; {
		err := storage.EachRecord(ctx, s, l.ID, storage.Range{First: next, Last: l.Last},
			func(records []storage.Record) error {
				f.records += uint64(len(records))
				for i := range records {
					f.bytes += uint64(records[i].Size())
				}
				next = records[len(records)-1].Seq + 1
				at.Records, at.Log = f.records, l.Label
				progress.show(*at)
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
func (f *findings) slices(ctx context.Context, s storage.Store) error {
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
