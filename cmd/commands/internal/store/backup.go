package store

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/datafile"
	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/streams/replication/deletions"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/sdk/storage"
)

func backupCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "backup",
		Usage: "back up a whole server, or one store, to a file or a pipe",
		Description: `Without --store, the backup has every durable store, and the resolver's account JWTs. ` +
			`A sealed store is sealed in the backup too, with its key. The file gets its ` +
			`name only when complete. A running server is backed up through its admin socket, consistently and ` +
			`without stopping. A file that would take the server's room on its disk is refused.

   trellis store backup -c server.conf --out server.backup
   trellis store backup -c server.conf --out - | zstd >server.backup.zst
   trellis store backup -c server.conf --store main --out main.backup`,
		Flags: []cli.Flag{
			configFlag(), hereFlag(), storeFlag(), socketFlag(),
			&cli.BoolFlag{Name: "all", Usage: "write the archive of a whole server, even if it has a single store"},
			&cli.BoolFlag{Name: clearTextFlagName, Usage: "do not encrypt the data of sealed stores"},
			&cli.StringFlag{
				Name: "out", Required: true, TakesFile: true,
				Usage: "`FILE` to write, which must not exist; - is standard output",
			},
		},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			switch out := cmd.String("out"); {
			case out == "":
				return usage.Errorf("--out needs the name of a file, or -")
			case out == datafile.Standard && terminal.Is(cmd.Root().Writer):
				return usage.Errorf("standard output is a terminal: redirect it, or give --out a file")
			case !cmd.Bool("all"):
				return orOnline(backUpOnline, action(drivers, reads, backUpStore))(ctx, cmd)
			case cmd.IsSet("store"):
				return usage.Errorf("give either --all or --store")
			}
			return orOnline(backUpAllOnline, unlockedAction(drivers, backUpAll))(ctx, cmd)
		},
	}
}

// backUpStore backs up the store that the command names. Without a name, it backs up the default store if that is all
// that the server has, and otherwise the whole server.
func backUpStore(ctx context.Context, cmd *cli.Command, s *storeSet) error {
	hasMore := serverbackup.Omissions(s.options, s.otherStores(s.plan.Of(store.Default))) != ""
	if hasMore && cmd.String("store") == "" {
		return backUpLockedServer(ctx, cmd, s)
	}
	opened, err := s.source(ctx, cmd.String("store"))
	if err != nil {
		return err
	}
	if err := s.checkNotLeftover(ctx); err != nil {
		return err
	}
	session, _ := opened.Session()
	planned := s.plan.Find(opened.Name())
	isShared := planned != nil && planned.IsShared()
	backup := serverbackup.OneStore{
		Source: serverbackup.Source{Reader: session, Store: opened.Name(), Shared: isShared},
		Listed: serverbackup.LocationsIn(s.catalogue),
		Other:  func(name string) (storage.Reader, bool) { return s.localReader(ctx, name) },
	}
	finished, err := backup.Content(ctx)
	if err != nil {
		return err
	}
	content, err := deletions.ForBackup(finished, configured.StateDirectory(s.options))
	if err != nil {
		return err
	}
	var report *transfer.Report
	seal := sealingOf(cmd).Of(opened)
	err = writeOut(ctx, cmd, s.disks(), func(file *datafile.Output) (err error) {
		progress := newBar(cmd.Root().ErrWriter)
		defer progress.end()
		report, err = seal.Backup(ctx, content, file, progress.show)
		return err
	})
	if err == nil {
		printStoreBackup(cmd, opened.Name(), report, seal.Master != nil)
	}
	return err
}

func printStoreBackup(cmd *cli.Command, name string, report *transfer.Report, isSealed bool) {
	announceSource(cmd, name)
	printReport(cmd, "backed up", report)
	if isSealed {
		announceSeal(reportWriter(cmd), name)
	}
}

// localReader opens a store that is durable and not shared, and reports whether it could.
func (s *storeSet) localReader(ctx context.Context, name string) (storage.Reader, bool) {
	p := s.plan.Find(name)
	if p == nil || !isDurable(p) || p.IsShared() {
		return nil, false
	}
	opened, _, err := s.openStore(ctx, name, false)
	if err != nil {
		return nil, false
	}
	session, _ := opened.Session()
	return session, true
}

// otherStores names the stores that may have durable data, except one.
func (s *storeSet) otherStores(except string) []string {
	names := slices.Collect(maps.Keys(s.catalogue.Stores()))
	for _, p := range s.plan.Stores {
		names = append(names, p.Name)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		p := s.plan.Find(name)
		return name == except || p != nil && !isDurable(p)
	})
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
	s.announce(opened.Name())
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
	return target{Store: session, Opening: opening, store: opened}, nil
}

// recordLocations records in the catalogue which store now holds the logs.
func (s *storeSet) recordLocations(in *store.Store, report *transfer.Report) error {
	for _, l := range report.Logs {
		if err := streamhost.NewStoreSet(s).Place(l.ID, in.Name(), l.Label); err != nil {
			return err
		}
	}
	return nil
}

// printReport prints the transferred logs with their digests, and a summary.
func printReport(cmd *cli.Command, done string, r *transfer.Report) {
	out := reportWriter(cmd)
	for _, l := range r.Logs {
		fmt.Fprintf(out, "%v  %s  sha256:%v  %s\n", l.ID, terminal.Counted(l.Records, "record"), l.Digest, l.Label)
	}
	fmt.Fprintln(out, done, summary(r))
}

func summary(r *transfer.Report) string {
	return fmt.Sprintf("%s, %s, %s, %s", terminal.Counted(len(r.Logs), "log"), terminal.Counted(r.Records, "record"),
		size(r.Bytes), terminal.Counted(r.Documents, "document"))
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
