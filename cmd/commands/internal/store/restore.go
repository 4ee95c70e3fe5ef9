package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/datafile"
	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
)

func restoreCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "restore",
		Usage: "restore a server, a store or a stream from a backup, or announce a restored snapshot",
		Description: `The whole backup is verified before anything is written. It may be compressed with gzip or ` +
			`zstd. A sealed backup needs its key, in the configuration or in --key-file, and a sealed store. ` +
			`Of a server's backup, --store takes only that store. --stream takes one stream with its ` +
			`consumers, touches nothing else, and also works while the server runs; --store then says where it goes. ` +
			`--keep-set-aside is for a damaged store whose repaired files are back in place: it ` +
			`restores the store that had replaced them, except for the replicas that waited for them and the ` +
			`streams that have later messages in them. Use --snapshot after you have put back a snapshot or a ` +
			`copy of the directories of a server in a cluster: its replicas then vote only once they have caught up.

   trellis store restore -c server.conf --from server.backup
   trellis store restore -c server.conf --from server.backup --stream ORDERS
   trellis store restore -c server.conf --store main --from main.backup
   trellis store restore -c server.conf --snapshot`,
		Flags: []cli.Flag{
			configFlag(), hereFlag(), storeFlag(), socketFlag(), keyFileFlag(),
			&cli.StringFlag{Name: "from", TakesFile: true, Usage: "backup `FILE`; - is standard input"},
			&cli.StringFlag{Name: "stream", OnlyOnce: true, Usage: "`NAME` of the only stream to restore"},
			&cli.StringFlag{Name: "account", OnlyOnce: true, Usage: "`ACCOUNT` of that stream, if several have it"},
			&cli.BoolFlag{Name: "snapshot", Usage: "mark all stores as restored from a snapshot, in place of --from"},
			&cli.BoolFlag{Name: clearTextFlagName, Usage: "allow a sealed backup into a store that is not sealed"},
			&cli.BoolFlag{Name: "replace", Usage: "replace existing logs and documents"},
			&cli.BoolFlag{Name: "keep-set-aside", Usage: "like --replace, but keep the replicas that were set aside"},
		},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			switch {
			case cmd.Bool("snapshot"):
				return restoreSnapshot(ctx, cmd, drivers)
			case cmd.String("from") == "":
				return usage.Errorf("give either --from or --snapshot")
			case cmd.IsSet("stream"):
				return restoreStream(ctx, cmd, drivers)
			case cmd.IsSet("account") || cmd.IsSet("socket"):
				return usage.Errorf("--account and --socket require --stream")
			}
			return adviseOnRestore(unlockedAction(drivers, restoreFile)(ctx, cmd))
		},
	}
}

func adviseOnRestore(err error) error {
	if errors.Is(err, transfer.ErrExists) {
		return fmt.Errorf("%w: use --replace to overwrite it.\n"+
			"That takes every stream of the backup back to its state there. To get only one back, use --stream NAME",
			err)
	}
	if _, served := errors.AsType[*servedError](err); served {
		return fmt.Errorf("%w: stop it first, or restore one stream with --stream NAME", err)
	}
	return err
}

func restoreFile(ctx context.Context, cmd *cli.Command, s *storeSet) error {
	ctx, release := cancelOnHangup(ctx)
	defer release()
	if err := s.checkStopped(); err != nil {
		return err
	}
	name := cmd.String("from")
	in, err := s.openTwice(ctx, cmd, name)
	if err != nil {
		return err
	}
	defer in.Close()
	switch isServer := serverbackup.Is(in.ReaderAt()); {
	case !isServer || cmd.String("store") != "":
		err = s.restoreStore(ctx, cmd, in)
	case cmd.Bool("keep-set-aside") || cmd.IsSet("store"):
		return usage.Errorf("%s is the backup of a whole server: name one of its stores with --store",
			datafile.Title(name))
	default:
		err = s.restoreServer(ctx, cmd, in)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", datafile.Title(name), err)
	}
	return s.stillLost
}

// checkStopped fails if a server has locked the stores. It lets a command refuse before it reads its input.
func (s *storeSet) checkStopped() error {
	dir := s.plan.Dir()
	if err := s.workdir.Check("store_dir", dir); err != nil || !stopped.IsLocked(dir) {
		return nil // locking it reports a wrong folder
	}
	return s.served(fmt.Errorf("the state directory %s is %w", dir, store.ErrInUse))
}

// restoreStore restores one store. It verifies the backup first, so that a refusal creates nothing.
func (s *storeSet) restoreStore(ctx context.Context, cmd *cli.Command, in *datafile.Input) error {
	if err := stopped.CheckHasStores(cmd.String("c"), s.plan); err != nil {
		return err
	}
	name, dir := cmp.Or(cmd.String("store"), s.plan.Of(store.Default)), s.plan.Dir()
	into := s.plan.Find(name)
	if into == nil {
		return unknownStore(name)
	}
	if err := s.workdir.Check("store_dir", dir); err != nil {
		return err
	}
	progress := newBar(s.notes)
	backup, err := s.verifyStoreBackup(ctx, in, name, progress)
	if err != nil {
		return err
	}
	chosen := cmd.String("store")
	if former := s.plan.Find(backup.SealedStore); chosen == "" && backup.IsSealed && former != nil {
		chosen = former.Name
		into = former
	}
	if err := checkStaysSealed(cmd, backup.Origin, into.Name, into.Master != nil); err != nil {
		return err
	}
	parts := []restoredPart{{backup, into}}
	var space restoreSpace
	if err := space.checkIfAllNew(ctx, s, parts); err != nil {
		return err
	}
	to, err := s.lockTarget(ctx, cmd, chosen)
	if err != nil {
		return err
	}
	if cmd.Bool("keep-set-aside") {
		return s.restoreNewer(ctx, cmd, backup.content(), to)
	}
	r := s.newRestoration(cmd)
	r.parts = parts
	if err := r.checkConflictsOfStore(ctx); err != nil {
		return err
	}
	if err := r.checkOverlaps(ctx); err != nil {
		return err
	}
	if err := space.check(ctx, s, parts); err != nil {
		return err
	}
	write := func(guard func(target) transfer.Target) error {
		defer progress.end()
		return s.restorePart(ctx, backup, guard(to), r.replace, progress)
	}
	report := func() { printReport(cmd, "restored", backup.Report) }
	if err := s.writeParts(ctx, cmd.Root().Writer, parts, space.spaceNeed, write, report); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // the rest is short, and the server needs it
	if err := r.deleteStale(ctx); err != nil {
		return err
	}
	r.reportNamesakes()
	s.reportDeletedConsumers(cmd.Root().Writer, parts)
	s.reportDeletedStreams(cmd, parts)
	return clearRestoreMark(ctx, to.store) // an operator may finish the restore of a server store by store
}

// lockTarget locks the state directory, and opens the named store, or else the default one.
func (s *storeSet) lockTarget(ctx context.Context, cmd *cli.Command, name string) (target, error) {
	dir := s.plan.Dir()
	isGuess := dir != "" && !filepath.IsAbs(dir) && stopped.IsUnused(dir) && !cmd.Bool("here")
	if err := s.lock(creates); err != nil {
		return target{}, err
	}
	if isGuess && cmd.Bool("replace") {
		fmt.Fprintf(s.notes, "warning: store_dir %s is new: only a server that runs in this folder, without -sd, "+
			"will find it\n", stopped.Absolute(dir))
	}
	return s.target(ctx, name)
}
