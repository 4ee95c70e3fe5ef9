package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/terminal"
	"github.com/trellismq/trellis/cmd/commands/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/internal/replication/deletions"
	"github.com/trellismq/trellis/internal/streamhost"
	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/plugins/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

func backupCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "backup",
		Usage: "back up a store to a file",
		Description: `The backup of an encrypted store is not encrypted: protect it like the key. The file gets its ` +
			`name only when complete. A running server is backed up through its admin socket, consistently and ` +
			`without stopping.

   trellis store backup -c server.conf --store main --out main.backup`,
		Flags: []cli.Flag{
			configFlag(), storeFlag(), socketFlag(),
			&cli.StringFlag{Name: "out", Required: true, TakesFile: true, Usage: "`FILE` to write; it must not exist"},
		},
		Action: orOnline(backUpOnline, action(drivers, func(ctx context.Context, cmd *cli.Command, s *storeSet) error {
			opened, err := s.source(ctx, cmd.String("store"))
			if err != nil {
				return err
			}
			session, _ := opened.Session()
			content, err := deletions.ForBackup(session, streamhost.StateDirectory(s.options))
			if err != nil {
				return err
			}
			progress := newBar(cmd.Root().ErrWriter)
			defer progress.end()
			return writeAtomically(cmd.String("out"), func(file io.Writer) error {
				report, err := transfer.Backup(ctx, content, nil, file, progress.show)
				if err == nil {
					progress.end()
					printReport(cmd, "backed up", report)
				}
				return err
			})
		})),
	}
}

func restoreCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "restore",
		Usage: "restore a backup into a store, or announce a restored snapshot",
		Description: `The whole backup is verified before anything is written. The restored data is then read back ` +
			`and compared. --keep-set-aside is for a damaged store whose repaired files are back in place: it ` +
			`restores the store that had replaced them, except for the replicas that waited for them and the ` +
			`streams that have later messages in them. Use --snapshot after you have put back a snapshot or a ` +
			`copy of the directories of a server in a cluster: its replicas then vote only once they have caught up.

   trellis store restore -c server.conf --store main --from main.backup
   trellis store restore -c server.conf --snapshot`,
		Flags: []cli.Flag{
			configFlag(), storeFlag(),
			&cli.StringFlag{Name: "from", TakesFile: true, Usage: "backup `FILE`"},
			&cli.BoolFlag{Name: "snapshot", Usage: "mark all stores as restored from a snapshot, in place of --from"},
			&cli.BoolFlag{Name: "replace", Usage: "replace existing logs and documents"},
			&cli.BoolFlag{Name: "keep-set-aside", Usage: "like --replace, but keep the replicas that were set aside"},
		},
		Action: action(drivers, func(ctx context.Context, cmd *cli.Command, s *storeSet) error {
			if cmd.Bool("snapshot") {
				return s.announceSnapshot(ctx, cmd)
			}
			if cmd.String("from") == "" {
				return usage.Errorf("give either --from or --snapshot")
			}
			return s.load(ctx, cmd, cmd.String("from"), func(file io.ReadSeeker, to target, progress *bar) error {
				if cmd.Bool("keep-set-aside") {
					return s.restoreNewer(ctx, cmd, file, to, progress)
				}
				before, err := messageLogsOf(ctx, to.store)
				if err != nil {
					return err
				}
				report, err := transfer.Restore(ctx, file, to.Target, cmd.Bool("replace"), progress.show)
				if errors.Is(err, transfer.ErrExists) {
					return fmt.Errorf("%w: use --replace to overwrite it", err)
				}
				if err != nil {
					return err
				}
				progress.end()
				if err := to.store.EndIncarnation(ctx); err != nil {
					return err
				}
				printReport(cmd, "restored", report)
				return s.finishRestore(ctx, cmd.Root().Writer, to.store, before, report)
			})
		}),
	}
}

// load opens a file and the store that the command names, and calls write with both.
func (s *storeSet) load(
	ctx context.Context, cmd *cli.Command, name string, write func(io.ReadSeeker, target, *bar) error,
) error {
	file, err := os.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	to, err := s.target(ctx, cmd.String("store"))
	if err != nil {
		return err
	}
	progress := newBar(cmd.Root().ErrWriter)
	defer progress.end()
	if err := write(file, to, progress); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// target is a store that is written to.
type target struct {
	transfer.Target
	store   *store.Store
	missing []storage.LogID // the logs of the catalogue that the store lacks
}

func (s *storeSet) target(ctx context.Context, name string) (target, error) {
	if err := s.plan.Settled(); err != nil {
		return target{}, err
	}
	opened, missing, err := s.openStore(ctx, name, true) // the write may restore the missing logs
	if err != nil {
		return target{}, err
	}
	to, err := newTarget(opened)
	to.missing = missing
	return to, err
}

func newTarget(opened *store.Store) (target, error) {
	if err := checkPersistent(opened); err != nil {
		return target{}, err
	}
	session, opening := opened.Session()
	if opening.Unwritable != nil {
		return target{}, fmt.Errorf("store %q cannot be written: %w", opened.Name(), opening.Unwritable)
	}
	return target{Target: transfer.Target{Store: session, Opening: opening}, store: opened}, nil
}

// recordLocations records in the catalogue which store now holds the logs.
func (s *storeSet) recordLocations(in *store.Store, report *transfer.Report) error {
	for _, l := range report.Logs {
		if err := daemon.Shelves(s).Place(l.ID, in.Name(), l.Label); err != nil {
			return err
		}
	}
	return nil
}

// printReport prints the transferred logs with their digests, and a summary.
func printReport(cmd *cli.Command, done string, r *transfer.Report) {
	out := cmd.Root().Writer
	for _, l := range r.Logs {
		fmt.Fprintf(out, "%v  %s  sha256:%v  %s\n", l.ID, terminal.Counted(l.Records, "record"), l.Digest, l.Label)
	}
	fmt.Fprintf(out, "%s %s, %s, %s, %s\n",
		done, terminal.Counted(len(r.Logs), "log"), terminal.Counted(r.Records, "record"),
		size(r.Bytes), terminal.Counted(r.Documents, "document"))
}

// writeAtomically creates a file that gets its name only when it is complete and synced.
func writeAtomically(name string, write func(io.Writer) error) (err error) {
	if _, err := os.Lstat(name); err == nil {
		return usage.Errorf("%s exists already", name)
	}
	file, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".part-")
	if err != nil {
		return err
	}
	err = write(file)
	err = errors.Join(err, file.Sync(), file.Close())
	if err == nil {
		err = fsync.Rename(file.Name(), name)
	}
	if err != nil {
		err = errors.Join(err, os.Remove(file.Name()))
	}
	return err
}

// logOf finds a log by its id, or by a label or other name that is unique.
func logOf(
	ctx context.Context, in *store.Store, name string, hasAlias func(storage.LogID) bool,
) (*storage.LogInfo, error) {
	var found []storage.LogInfo
	session, _ := in.Session()
	err := storage.EachLog(ctx, session, func(l *storage.LogInfo) error {
		if l.ID.String() == name || l.Label == name || hasAlias(l.ID) {
			found = append(found, *l)
		}
		return nil
	})
	switch {
	case err != nil:
		return nil, err
	case len(found) == 0 && in.Sealed():
		return nil, fmt.Errorf("there is no log %q; logs in a sealed store have only ids, no labels", name)
	case len(found) == 0:
		return nil, fmt.Errorf("there is no log %q", name)
	case len(found) > 1:
		return nil, fmt.Errorf("%d logs have the label %q: select one by its id", len(found), name)
	}
	return &found[0], nil
}
