package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/internal/base/shellword"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

func migrateCommand(drivers daemon.Drivers) *cli.Command {
	migrate := action(drivers, changes, func(ctx context.Context, cmd *cli.Command, s *storeSet) error {
		switch from, to := cmd.String("from"), cmd.String("to"); {
		case from == to:
			return usage.Errorf("a store cannot be copied to itself")
		case from == store.Implicit || to == store.Implicit:
			return s.move(ctx, cmd, from, to)
		default:
			return s.copy(ctx, cmd, from, to)
		}
	})
	return &cli.Command{
		Name:  "migrate",
		Usage: "copy everything from one store to another",
		Description: `The target may hold other logs. Run the command again to resume an interrupted migration. ` +
			`At the end both sides are compared, their digests are printed, and the server switches to the copies. ` +
			`An older copy in the target is replaced; a different log that is in use there is refused.

The source keeps an old copy, which is not served, until it is written again. If one of the stores is "default", ` +
			`the implicit store in store_dir, the source is emptied once the copy is verified.

   trellis store migrate -c server.conf --from default --to main`,
		Flags: []cli.Flag{
			configFlag(), hereFlag(),
			&cli.StringFlag{Name: "from", Required: true, Usage: "`NAME` of the store to copy"},
			&cli.StringFlag{Name: "to", Required: true, Usage: "`NAME` of the store to write to"},
			storeDirFlag(),
		},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			err := migrate(ctx, cmd)
			if _, served := errors.AsType[*servedError](err); served {
				return fmt.Errorf("%w: stop it first, or move the store while it runs with "+
					"`trellis store move --from %s --to %s -c %s`", err, shellword.Quote(cmd.String("from")),
					shellword.Quote(cmd.String("to")), shellword.Quote(cmd.String("c")))
			}
			return err
		},
	}
}

// copy migrates between two configured stores, and leaves an old copy in the source.
func (s *storeSet) copy(ctx context.Context, cmd *cli.Command, fromName, toName string) error {
	from, err := s.source(ctx, fromName)
	if err != nil {
		return err
	}
	opened, _, err := s.openStore(ctx, toName, true)
	if err != nil {
		return err
	}
	s.announce(toName)
	opened.RevealOldCopy() // the copy resumes from it
	to, err := newTarget(opened)
	if err != nil {
		return err
	}
	var report *transfer.Report
	err = from.CopyTo(ctx, s.catalogue, to.store, func(source storage.Reader) (err error) {
		report, err = s.transfer(ctx, cmd, source, to)
		return err
	})
	if err != nil {
		return err
	}
	if err := s.recordLocations(to.store, report); err != nil {
		return err
	}
	for _, id := range s.catalogue.In(fromName) { // listed, but never created or already dropped
		if err := s.catalogue.Forget(id); err != nil {
			return err
		}
	}
	printReport(cmd, "copied", report)
	return nil
}

// move migrates from or to the implicit store, and empties the source.
func (s *storeSet) move(ctx context.Context, cmd *cli.Command, from, to string) error {
	for _, p := range s.plan.Stores {
		if err := s.workdir.CheckStores(p); err != nil && (p.Name == from || p.Name == to) {
			return err
		}
	}
	var report *transfer.Report
	err := s.plan.Move(ctx, s.log, s.catalogue, from, to, func(source storage.Reader, opened *store.Store) error {
		s.announce(to)
		target, err := newTarget(opened)
		if err == nil {
			report, err = s.transfer(ctx, cmd, source, target)
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case report == nil:
		fmt.Fprintln(cmd.Root().Writer, "finished the interrupted migration")
	default:
		printReport(cmd, "moved", report)
	}
	return nil
}

// transfer copies a store's contents and compares both sides, with a progress bar.
func (s *storeSet) transfer(
	ctx context.Context, cmd *cli.Command, from storage.Reader, to target,
) (*transfer.Report, error) {
	progress := newBar(cmd.Root().ErrWriter)
	defer progress.end()
	used := func(log storage.LogID) bool {
		where, _ := s.catalogue.Where(log)
		return where == to.store.Name()
	}
	return transfer.Migrate(ctx, from, to.Target, used, progress.show)
}
