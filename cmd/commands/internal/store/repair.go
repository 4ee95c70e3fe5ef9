package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/datafile"
	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

// errUnconfirmed is returned after printing a plan that --yes has not confirmed.
var errUnconfirmed = errors.New("nothing was changed: use --yes to apply")

var errMissingWithBackup = errors.New("whole logs are missing: restore them with `trellis store restore`, " +
	"or discard them by repairing without --from")

func repairCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "repair",
		Usage: "restore damaged records from a backup, and discard the rest",
		Description: `Finds damage as verify does, and restores damaged records and documents from the backup. It ` +
			`removes those that the backup lacks, accepts truncated log ends, and drops missing logs from the ` +
			`catalogue. Without --yes it only prints the plan.

   trellis store repair -c server.conf --store main --from main.backup --yes`,
		Flags: []cli.Flag{
			configFlag(), hereFlag(), storeFlag(), keyFileFlag(),
			&cli.StringFlag{
				Name: "from", TakesFile: true, Usage: "backup `FILE` to take damaged records from; - is standard input",
			},
			&cli.BoolFlag{Name: "yes", Usage: "do it"},
		},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if cmd.IsSet(keyFileFlagName) && cmd.String("from") == "" {
				return usage.Errorf("--key-file requires --from")
			}
			if cmd.Bool("yes") {
				return action(drivers, changes, repairStore)(ctx, cmd)
			}
			return action(drivers, reads, repairStore)(ctx, cmd)
		},
	}
}

func repairStore(ctx context.Context, cmd *cli.Command, s *storeSet) error {
	if err := s.checkDefaultStore(ctx, cmd); err != nil {
		return err
	}
	opened, missing, err := s.openStore(ctx, cmd.String("store"), cmd.Bool("yes"))
	if _, lacks := errors.AsType[*store.MissingError](err); lacks {
		return fmt.Errorf("%w; --yes discards the missing logs", err)
	}
	if err != nil {
		return err
	}
	opened.RevealOldCopy()
	s.announceChecked(cmd, opened.Name())
	if cmd.Bool("yes") {
		s.announce(opened.Name())
	}
	if err := s.reinstate(ctx, cmd, opened); err != nil {
		return err
	}
	if len(missing) > 0 && cmd.IsSet("from") {
		return errMissingWithBackup
	}
	if len(missing) > 0 {
		if err := opened.EndIncarnation(ctx); err != nil {
			return err
		}
	}
	if err := s.forgetMissing(cmd.Root().Writer, missing); err != nil {
		return err
	}
	found, err := examine(ctx, opened, newBar(cmd.Root().ErrWriter))
	if err != nil {
		return err
	}
	out := cmd.Root().Writer
	printFindings(out, found)
	if !found.Damaged() {
		return s.drainUnused(ctx, cmd)
	}
	r := repair{store: opened, found: found, out: out}
	if cmd.String("from") != "" {
		if err := s.searchBackup(ctx, cmd, &r); err != nil {
			return err
		}
	}
	r.plan()
	if !cmd.Bool("yes") {
		return errUnconfirmed
	}
	if err := opened.EndIncarnation(ctx); err != nil { // first, since an interruption leaves a part of the changes
		return err
	}
	for _, batch := range inBatches(r.ops, opSize) {
		if err := apply(ctx, opened, batch...); err != nil {
			return err
		}
	}
	if r.unrepairable {
		return errDamaged
	}
	return nil
}

// repairBatchBytes is the most that a repair writes at a time, unless one item is larger. Stores limit their batches.
const repairBatchBytes = 4 << 20

// inBatches divides items into runs of at most repairBatchBytes, or of one item.
func inBatches[T any](items []T, size func(*T) int) (batches [][]T) {
	start, total := 0, 0
	for i := range items {
		next := size(&items[i])
		if i > start && total+next > repairBatchBytes {
			batches = append(batches, items[start:i])
			start = i
			total = 0
		}
		total += next
	}
	if start < len(items) {
		batches = append(batches, items[start:])
	}
	return batches
}

func opSize(op *storage.Op) int { return (&storage.Batch{Ops: []storage.Op{*op}}).Size() }

// reinstate makes an old copy current again, if the store with the newer data has left the configuration.
func (s *storeSet) reinstate(ctx context.Context, cmd *cli.Command, old *store.Store) error {
	configured := func(name string) bool {
		return slices.ContainsFunc(s.plan.Stores, func(p store.Planned) bool { return p.Name == name })
	}
	if old.Successor() == "" || configured(old.Successor()) {
		return nil
	}
	session, _ := old.Session()
	err := storage.EachLog(ctx, session, func(l *storage.LogInfo) error {
		if where, _ := s.catalogue.Where(l.ID); where != old.Name() && configured(where) {
			return fmt.Errorf("store %q holds an old copy of log %v, which is in use in store %q: "+
				"take the old store out of the configuration", old.Name(), l.ID, where)
		}
		return nil
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(cmd.Root().Writer, "the old copy in store %q becomes current, without what has changed in store %q\n",
		old.Name(), old.Successor())
	if !cmd.Bool("yes") {
		return errUnconfirmed
	}
	return old.ReinstateOldCopy(ctx, s.catalogue)
}

// forgetMissing removes logs that their store lacks from the catalogue.
func (s *storeSet) forgetMissing(out io.Writer, missing []storage.LogID) error {
	labels := s.labels()
	for _, id := range missing {
		if err := s.catalogue.Forget(id); err != nil {
			return err
		}
		fmt.Fprintf(out, "log %v %q is missing and is discarded\n", id, labels[id])
	}
	return nil
}

// repair is a plan to repair the findings.
type repair struct {
	store        *store.Store
	found        *stopped.Findings
	out          io.Writer
	spare        map[storage.LogID][]storage.Record // the backup's records for damaged ranges
	documents    map[string]*storage.Document       // the backup's documents, by stored key
	unrepairable bool                               // some damage cannot be repaired
	ops          []storage.Op
}

// drainUnused reads a backup on standard input that is not needed. The program that writes it would fail otherwise.
func (s *storeSet) drainUnused(ctx context.Context, cmd *cli.Command) error {
	if cmd.String("from") != datafile.Standard {
		return nil
	}
	_, err := readBackup(ctx, cmd, datafile.Standard, s.keys)
	return err
}

func (s *storeSet) searchBackup(ctx context.Context, cmd *cli.Command, r *repair) error {
	name := cmd.String("from")
	in, err := s.openTwice(ctx, cmd, name)
	if err != nil {
		return err
	}
	defer in.Close()
	backup, err := s.verifyStoreBackup(ctx, in, r.store.Name(), newBar(s.notes))
	if err == nil {
		err = r.search(backup.content())
	}
	if err != nil {
		return fmt.Errorf("%s: %w", datafile.Title(name), err)
	}
	return nil
}

// search looks for damaged records and documents in a backup.
func (r *repair) search(content io.Reader) error {
	r.spare = make(map[storage.LogID][]storage.Record)
	r.documents = make(map[string]*storage.Document)
	return transfer.Contents(content, func(log storage.LogID, record *storage.Record) {
		for _, d := range r.found.Damage {
			if d.Key == nil && d.Log == log && d.Range.Contains(record.Seq) {
				r.spare[log] = append(r.spare[log], *record)
				return
			}
		}
	}, func(document *storage.Document) {
		key := r.store.StoredKey(document.Key)
		if slices.ContainsFunc(r.found.Damage, func(d storage.Damage) bool { return bytes.Equal(d.Key, key) }) {
			r.documents[string(key)] = document
		}
	})
}

// plan collects the operations and prints each.
func (r *repair) plan() {
	for _, d := range r.found.Damage {
		switch {
		case d.Key != nil:
			r.document(d.Key)
		case d.Range != storage.Range{}:
			r.records(&d)
		default:
			r.unrepairable = true
			fmt.Fprintf(r.out, "cannot repair %s: %s\n", d.Where, d.Why)
		}
	}
	for _, l := range r.found.Cuts {
		fmt.Fprintf(r.out, "log %v continues after %d\n", l.ID, l.Cut.After)
		r.ops = append(r.ops, storage.Op{Kind: storage.Accept, Log: l.ID})
	}
}

// document restores a document from the backup, or else deletes it.
func (r *repair) document(stored []byte) {
	if spare := r.documents[string(stored)]; spare != nil {
		fmt.Fprintf(r.out, "document %q is restored from the backup\n", spare.Key)
		r.ops = append(r.ops, storage.Op{Kind: storage.Put, Document: *spare})
		return
	}
	fmt.Fprintf(r.out, "document %q is removed\n", stored)
	r.ops = append(r.ops, r.store.Deletion(stored))
}

// records restores a range from the backup, and removes the records that the backup lacks.
func (r *repair) records(d *storage.Damage) {
	var put []storage.Record
	for _, record := range r.spare[d.Log] {
		if d.Range.Contains(record.Seq) {
			put = append(put, record)
		}
	}
	if len(put) > 0 {
		fmt.Fprintf(r.out, "log %v gets %s from %d to %d out of the backup\n",
			d.Log, terminal.Counted(len(put), "record"), put[0].Seq, put[len(put)-1].Seq)
	}
	for _, records := range inBatches(put, (*storage.Record).Size) {
		r.ops = append(r.ops, storage.Op{Kind: storage.Repair, Log: d.Log, Records: records})
	}
	var lost []storage.Range
	next := d.Range.First
	for _, record := range put {
		if next < record.Seq {
			lost = append(lost, storage.Range{First: next, Last: record.Seq - 1})
		}
		next = record.Seq + 1
	}
	if next <= d.Range.Last {
		lost = append(lost, storage.Range{First: next, Last: d.Range.Last})
	}
	for _, l := range lost {
		fmt.Fprintf(r.out, "log %v loses the damaged records from %d to %d\n", d.Log, l.First, l.Last)
	}
	if len(lost) > 0 {
		r.ops = append(r.ops, storage.Op{Kind: storage.Remove, Log: d.Log, Ranges: lost})
	}
}
