package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// Command returns the command store. It knows the storage drivers that are compiled in.
func Command(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "store",
		Usage: "inspect, verify, repair, back up and migrate stores",
		Description: `These commands open the stores of a configuration file directly, so stop the server first. ` +
			`Only inspect, backup, declare-lost and move work while it runs.

   trellis store inspect -c server.conf`,
		Commands: []*cli.Command{
			inspectCommand(drivers),
			verifyCommand(drivers),
			repairCommand(drivers),
			declareLostCommand(),
			backupCommand(drivers),
			restoreCommand(drivers),
			putBackCommand(drivers),
			exportCommand(drivers),
			importCommand(drivers),
			migrateCommand(drivers),
			moveCommand(),
		},
	}
}

func configFlag() cli.Flag {
	return &cli.StringFlag{
		Name:      "c",
		Aliases:   []string{"config"},
		TakesFile: true,
		Required:  true,
		Usage:     "configuration `FILE` with the storage block",
	}
}

func storeFlag() cli.Flag {
	return &cli.StringFlag{Name: "store", Usage: "`NAME` of the store; the default one when not set"}
}

// storeSet is a configuration and its open stores.
type storeSet struct {
	options   *config.Options
	drivers   daemon.Drivers
	plan      *store.Plan
	catalogue *store.Catalogue
	open      []*store.Store
	log       *slog.Logger
}

// action returns an action that opens the configuration, calls do, and closes all stores.
func action(drivers daemon.Drivers, do func(ctx context.Context, cmd *cli.Command, s *storeSet) error) cli.ActionFunc {
	return func(ctx context.Context, cmd *cli.Command) (err error) {
		if cmd.Args().Present() {
			return usage.Errorf("unexpected argument %q", cmd.Args().First())
		}
		s, err := openStoreSet(cmd.String("c"), cmd.String("store_dir"), drivers, cmd.Root().ErrWriter)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, s.close(context.WithoutCancel(ctx))) }()
		return do(ctx, cmd, s)
	}
}

// openStoreSet reads a configuration. storeDir, if not empty, replaces its store directory, as the server's flag does.
func openStoreSet(file, storeDir string, drivers daemon.Drivers, complaints io.Writer) (*storeSet, error) {
	o, plan, err := stopped.Load(file, storeDir, drivers)
	if err != nil {
		return nil, err
	}
	log := slog.New(slog.NewTextHandler(complaints, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if err := stopped.CheckOwner(plan.Dir()); err != nil {
		if admin.Socket(o.Files.AdminSocket).Probe(context.Background()) == nil { // an online backup opens no store
			return nil, &servedError{err, o.Files.AdminSocket, plan.Of(store.Default)}
		}
		return nil, err
	}
	catalogue, err := store.OpenCatalogue(plan.Dir())
	if errors.Is(err, store.ErrCatalogue) {
		log.Warn("The catalogue of logs is damaged", "error", err)
	} else if errors.Is(err, store.ErrInUse) {
		return nil, &servedError{err, o.Files.AdminSocket, plan.Of(store.Default)}
	} else if err != nil {
		return nil, err
	}
	return &storeSet{
		options: o, drivers: drivers, plan: plan.WithImplicit(catalogue), catalogue: catalogue, log: log,
	}, nil
}

// store opens the named store, or the default one for "". It fails if the store lacks logs of the catalogue. A command
// that names a store sees its old copy, if it has one.
func (s *storeSet) store(ctx context.Context, name string) (*store.Store, error) {
	opened, _, err := s.openStore(ctx, name, false)
	if err == nil {
		opened.RevealOldCopy()
	}
	return opened, err
}

// openStore is like store. With accept, it returns the missing logs instead of failing.
func (s *storeSet) openStore(ctx context.Context, name string, accept bool) (*store.Store, []storage.LogID, error) {
	if name == "" {
		name = s.plan.Of(store.Default)
	}
	if opened := s.Store(name); opened != nil {
		return opened, nil, nil
	}
	i := slices.IndexFunc(s.plan.Stores, func(p store.Planned) bool { return p.Name == name })
	if i < 0 {
		return nil, nil, fmt.Errorf("there is no store %q in the configuration", name)
	}
	opened, err := s.plan.Stores[i].OpenListed(ctx, s.log, s.catalogue, accept)
	if opened == nil {
		return nil, nil, err
	}
	s.open = append(s.open, opened)
	if missing := (*store.MissingError)(nil); errors.As(err, &missing) {
		return opened, missing.Logs, nil
	}
	return opened, nil, nil
}

// source opens a store that is to be copied from.
func (s *storeSet) source(ctx context.Context, name string) (*store.Store, error) {
	if err := s.plan.Settled(); err != nil {
		return nil, err
	}
	opened, err := s.store(ctx, name)
	if err != nil {
		return nil, err
	}
	return opened, opened.Finished(ctx)
}

func (s *storeSet) close(ctx context.Context) error {
	var errs []error
	for _, opened := range s.open {
		_, err := opened.Close(ctx)
		errs = append(errs, err)
	}
	return errors.Join(append(errs, s.catalogue.Close())...)
}
