package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/terminal"
	"github.com/trellismq/trellis/cmd/commands/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/internal/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/plugins/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

func restoreCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "restore",
		Usage: "restore the backup of a server or a store, or announce a restored snapshot",
		Description: `The whole backup is verified before anything is written. The restored data is then read back ` +
			`and compared. Of a server's backup, --store takes only that store. ` +
			`--keep-set-aside is for a damaged store whose repaired files are back in place: it ` +
			`restores the store that had replaced them, except for the replicas that waited for them and the ` +
			`streams that have later messages in them. Use --snapshot after you have put back a snapshot or a ` +
			`copy of the directories of a server in a cluster: its replicas then vote only once they have caught up.

   trellis store restore -c server.conf --from server.backup
   trellis store restore -c server.conf --store main --from main.backup
   trellis store restore -c server.conf --snapshot`,
		Flags: []cli.Flag{
			configFlag(), hereFlag(), storeFlag(),
			&cli.StringFlag{Name: "from", TakesFile: true, Usage: "backup `FILE`"},
			&cli.BoolFlag{Name: "snapshot", Usage: "mark all stores as restored from a snapshot, in place of --from"},
			&cli.BoolFlag{Name: "replace", Usage: "replace existing logs and documents"},
			&cli.BoolFlag{Name: "keep-set-aside", Usage: "like --replace, but keep the replicas that were set aside"},
		},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if cmd.Bool("snapshot") {
				return restoreSnapshot(ctx, cmd, drivers)
			}
			err := unlockedAction(drivers, restoreFile)(ctx, cmd)
			if errors.Is(err, transfer.ErrExists) {
				return fmt.Errorf("%w: use --replace to overwrite it", err)
			}
			return err
		},
	}
}

func restoreFile(ctx context.Context, cmd *cli.Command, s *storeSet) error {
	name := cmd.String("from")
	if name == "" {
		return usage.Errorf("give either --from or --snapshot")
	}
	file, err := openInput(name)
	if err != nil {
		return err
	}
	defer file.Close()
	if serverbackup.Is(file) && cmd.String("store") == "" {
		if cmd.Bool("keep-set-aside") || cmd.IsSet("store") {
			return usage.Errorf("%s is the backup of a whole server: name one of its stores with --store", name)
		}
		if err := s.restoreServer(ctx, cmd, file); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	}
	if err := stopped.CheckHasStores(cmd.String("c"), s.plan); err != nil {
		return err
	}
	if err := s.checkBeforeCreating(ctx, file, cmp.Or(cmd.String("store"), s.plan.Of(store.Default))); err != nil {
		return err
	}
	dir := s.plan.Dir()
	isGuess := dir != "" && !filepath.IsAbs(dir) && stopped.IsUnused(dir) && !cmd.Bool("here")
	if err := s.lock(creates); err != nil {
		return err
	}
	if isGuess && cmd.Bool("replace") {
		fmt.Fprintf(s.notes, "warning: store_dir %s is new: only a server that runs in this folder, without -sd, "+
			"will find it\n", stopped.Absolute(dir))
	}
	return s.load(ctx, cmd, name, func(file io.ReadSeeker, to target, progress *bar) error {
		if cmd.Bool("keep-set-aside") {
			return s.restoreNewer(ctx, cmd, file, to, progress)
		}
		err := s.restoreStore(ctx, cmd.Root().Writer, to, func() (*transfer.Report, error) {
			report, err := transfer.Restore(ctx, file, to.Target, cmd.Bool("replace"), progress.show)
			progress.end()
			if err == nil {
				printReport(cmd, "restored", report)
			}
			return report, err
		})
		if err != nil {
			return err
		}
		return clearRestoreMark(ctx, to.store) // an operator may finish the restore of a server store by store
	})
}

// checkBeforeCreating verifies the backup for a store that may not exist yet, so that a refusal creates nothing.
func (s *storeSet) checkBeforeCreating(ctx context.Context, file *os.File, name string) error {
	p := s.plan.Find(name)
	if p == nil {
		return unknownStore(name)
	}
	if len(p.Paths()) > 0 && !lacksFiles(p) {
		return nil
	}
	if err := s.workdir.Check("store_dir", s.plan.Dir()); err != nil {
		return err
	}
	content, err := partFor(file, name)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = file.Close() }) // Inspect takes no context
	defer stop()
	if _, err := transfer.Inspect(content, nil); err != nil {
		return fmt.Errorf("%s: %w", file.Name(), cmp.Or(ctx.Err(), err))
	}
	return nil
}

// restoreStore calls write, and prepares what that has restored for the next start.
func (s *storeSet) restoreStore(
	ctx context.Context, out io.Writer, to target, write func() (*transfer.Report, error),
) error {
	before, err := messageLogsOf(ctx, to.store)
	if err != nil {
		return err
	}
	report, err := write()
	if err != nil {
		return err
	}
	if err := to.store.EndIncarnation(ctx); err != nil {
		return err
	}
	if err := s.finishRestore(ctx, out, to.store, before, report); err != nil {
		return err
	}
	return s.reportStillMissing(ctx, out, to.store)
}

// reportStillMissing says what to do about lost logs that are newer than the backup.
func (s *storeSet) reportStillMissing(ctx context.Context, out io.Writer, in *store.Store) error {
	missing := make(map[storage.LogID]bool)
	for _, id := range s.catalogue.In(in.Name()) {
		missing[id] = true
	}
	session, _ := in.Session()
	err := storage.EachLog(ctx, session, func(l *storage.LogInfo) error {
		delete(missing, l.ID)
		return nil
	})
	if err == nil && len(missing) > 0 {
		fmt.Fprintf(out, "store %q still lacks %s that the backup does not have, so the server may not start: "+
			"`trellis doctor -c FILE` shows how to give that up\n", in.Name(), terminal.Counted(len(missing), "log"))
	}
	return err
}
