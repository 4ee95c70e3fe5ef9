package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/readonly"
)

// access is what a command does with a server's data.
type access int

const (
	reads   access = iota // it writes nothing, and leaves a database to the server that owns it
	amends                // it writes, but creates nothing
	changes               // the server's data must exist, but one of its stores need not
	creates               // the server may be new
)

func (a access) createsNothing() bool { return a == reads || a == amends }

// errNoData means that a state directory or a store is not where the configuration says.
var errNoData = errors.New("does not exist")

// storeSet is a configuration and its open stores.
type storeSet struct {
	file    string
	options *config.Options
	drivers daemon.Drivers
	plan    *store.Plan
	access  access
	workdir stopped.Workdir
	notes   io.Writer
	log     *slog.Logger
	keys    transfer.Keys // for backups

	// These are set by lock.
	catalogue   *store.Catalogue
	restoreUser func()
	// catalogued is set if the catalogue comes from the state directory, so that a store without entries holds no logs.
	catalogued bool

	open []*store.Store
	// lost has the logs that keep the server from starting: the catalogue lists them, and their store lacks them.
	lost map[storage.LogID]bool
	// stillLost is the result of a restore that is complete, but has not brought all of those back.
	stillLost error
	// deletedConsumers has the document keys of the consumers that a restore has deleted.
	deletedConsumers [][]byte
}

// step is a command's work on a stopped server.
type step func(ctx context.Context, cmd *cli.Command, s *storeSet) error

// action returns an action that opens the configuration and its catalogue, calls do, and closes all stores.
func action(drivers daemon.Drivers, mode access, do step) cli.ActionFunc {
	return unlockedAction(drivers, func(ctx context.Context, cmd *cli.Command, s *storeSet) error {
		if err := stopped.CheckHasStores(cmd.String("c"), s.plan); err != nil {
			return err
		}
		if err := s.lock(mode); err != nil {
			return err
		}
		return do(ctx, cmd, s)
	})
}

// unlockedAction is action for a step that calls lock itself.
func unlockedAction(drivers daemon.Drivers, do step) cli.ActionFunc {
	return func(ctx context.Context, cmd *cli.Command) error {
		if cmd.Args().Present() {
			return usage.Errorf("unexpected argument %q", cmd.Args().First())
		}
		s, err := loadStoreSet(ctx, cmd, drivers)
		if err != nil {
			return err
		}
		err = do(ctx, cmd, s)
		if errors.Is(err, stopped.ErrWorkdir) {
			err = fmt.Errorf("%w. If the server will run in this one, add --here", err)
		}
		return errors.Join(err, s.close(context.WithoutCancel(ctx)))
	}
}

// loadStoreSet reads a configuration, and opens nothing.
func loadStoreSet(ctx context.Context, cmd *cli.Command, drivers daemon.Drivers) (*storeSet, error) {
	file, notes := cmd.String("c"), cmd.Root().ErrWriter
	o, plan, err := stopped.Load(file, cmd.String("store_dir"), drivers)
	if err != nil {
		return nil, err
	}
	given, err := keysOfFlag(cmd)
	if err != nil {
		return nil, err
	}
	s := &storeSet{
		keys: transfer.KeysOf(slices.Concat(given, plan.Keys())...),
		file: file, options: o, drivers: drivers, plan: plan, notes: notes, lost: make(map[storage.LogID]bool),
		log: slog.New(slog.NewTextHandler(notes, &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
	if cmd.Bool("here") {
		return s, nil
	}
	_, err = configured.DefaultSocket(ctx, file)
	running := !errors.Is(err, configured.ErrNoServer)
	if running && plan.Dir() == "" { // no lock would show that, and a flag may give the server another directory
		return nil, s.served(fmt.Errorf("the data of %s is %w", stopped.Absolute(file), store.ErrInUse))
	}
	s.workdir = stopped.ExamineWorkdir(file, plan.Dir(), running)
	return s, nil
}

func (s *storeSet) served(cause error) error { return &servedError{cause, s.plan.Of(store.Default)} }

// lock opens the catalogue, which keeps servers away.
func (s *storeSet) lock(mode access) (err error) {
	s.access = mode
	dir := s.plan.Dir()
	if err := s.workdir.Check("store_dir", dir); err != nil {
		return err
	}
	s.catalogued = dir != "" && !stopped.IsAbsent(filepath.Join(dir, storedir.Catalogue))
	switch {
	case dir == "" || !stopped.IsUnused(dir):
	case mode.createsNothing(): // the stores may have outlived the directory
		dir = ""
	case mode == changes && !s.mayHaveData():
		return s.noState()
	default:
		if err := s.workdir.CheckStores(s.plan.Stores...); err != nil {
			return err
		}
	}
	owned := cmp.Or(s.plan.Dir(), serverbackup.ResolverDir(s.options))
	if mode == creates && owned != "" {
		owned = stopped.NearestExisting(owned)
	}
	s.restoreUser, err = stopped.ActAsOwner(owned)
	if err != nil {
		if admin.Socket(s.options.Files.AdminSocket).Probe(context.Background()) == nil {
			return s.served(err) // an online backup opens no store
		}
		return err
	}
	s.catalogue, err = store.OpenCatalogue(dir)
	switch {
	case errors.Is(err, store.ErrCatalogue):
		s.log.Warn("The catalogue of logs is damaged", "error", err)
		s.catalogued = false
	case errors.Is(err, store.ErrInUse):
		return s.served(err)
	case err != nil:
		return err
	}
	s.plan = s.plan.WithImplicit(s.catalogue)
	return nil
}

// mayHaveData reports false if all durable stores are in files that do not exist.
func (s *storeSet) mayHaveData() bool {
	exists := func(p store.Planned) bool { return isDurable(&p) && !lacksFiles(&p) }
	return slices.ContainsFunc(s.plan.Stores, exists) || s.plan.Dir() != "" && !storedir.LacksFileStore(s.plan.Dir())
}

// lacksFiles reports whether a store is kept in files, and those do not exist.
func lacksFiles(p *store.Planned) bool {
	files, paths := stopped.FilesOf(p), p.Paths()
	if files.Dir != "" {
		paths = nil
		for _, name := range files.Names {
			paths = append(paths, filepath.Join(files.Dir, name))
		}
	}
	return len(paths) > 0 && !slices.ContainsFunc(paths, func(path string) bool { return !stopped.IsAbsent(path) })
}

func absent(p *store.Planned) error {
	if len(p.Paths()) == 0 {
		return fmt.Errorf("store %q %s %w where its settings point", p.Name, location(p), errNoData)
	}
	return fmt.Errorf("store %q %w %s", p.Name, errNoData, location(p))
}

// explainAbsence replaces the error of a store that does not exist, and of which the catalogue lists nothing.
func explainAbsence(err error, p *store.Planned) error {
	if missing, lacks := errors.AsType[*store.MissingError](err); lacks && len(missing.Logs) == 0 {
		return absent(p)
	}
	return err
}

func (s *storeSet) noState() error {
	return fmt.Errorf("the server's data %w in store_dir %s", errNoData, stopped.Absolute(s.plan.Dir()))
}

// planned returns the named store, or the default one for "". It fails if that may not be the server's.
func (s *storeSet) planned(name string) (*store.Planned, error) {
	name = cmp.Or(name, s.plan.Of(store.Default))
	i := slices.IndexFunc(s.plan.Stores, func(p store.Planned) bool { return p.Name == name })
	if i < 0 {
		return nil, unknownStore(name)
	}
	return &s.plan.Stores[i], s.checkLocation(&s.plan.Stores[i])
}

func unknownStore(name string) error {
	return fmt.Errorf("there is no store %q in the configuration", name)
}

// checkLocation fails if the relative paths of a store may not lead to the server's data.
func (s *storeSet) checkLocation(p *store.Planned) error {
	workdir := s.workdir
	mayBeElsewhere := filepath.IsAbs(s.plan.Dir()) && len(s.catalogue.In(p.Name)) > 0 && lacksFiles(p)
	if mayBeElsewhere && !s.access.createsNothing() {
		workdir = workdir.Doubt("its data is not there")
	}
	return workdir.CheckStores(*p)
}

// checkNotLeftover refuses a state directory without logs, unless a server has run in it. A command may have left it.
func (s *storeSet) checkNotLeftover(ctx context.Context) error {
	if len(s.catalogue.Stores()) > 0 || len(s.open) == 0 {
		return nil
	}
	for _, opened := range s.open {
		if logs, err := opened.Logs(ctx, storage.LogID{}, 1); err != nil || len(logs) > 0 {
			return err
		}
	}
	return s.workdir.Doubt("no server has stored anything there").Check("store_dir", s.plan.Dir())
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

// openStore is like store. With accept, it creates a store that is absent, and returns the missing logs instead of
// failing.
func (s *storeSet) openStore(ctx context.Context, name string, accept bool) (*store.Store, []storage.LogID, error) {
	p, err := s.planned(name)
	if err != nil {
		return nil, nil, err
	}
	return s.openPlanned(ctx, p, accept)
}

func (s *storeSet) openPlanned(
	ctx context.Context, p *store.Planned, accept bool,
) (*store.Store, []storage.LogID, error) {
	if opened := s.Store(p.Name); opened != nil {
		return opened, nil, nil
	}
	mustExist := !accept && s.access != creates && isDurable(p) && len(s.catalogue.In(p.Name)) == 0
	if mustExist && lacksFiles(p) {
		if dir := stopped.FilesOf(p).Dir; dir != "" && dir != p.Paths()[0] && stopped.IsAbsent(dir) {
			// The server would not create this one either.
			return nil, nil, fmt.Errorf("%v: store %q: there is no folder %s", p.Pos, p.Name, stopped.Absolute(dir))
		}
		return nil, nil, absent(p)
	}
	if mustExist && len(p.Paths()) == 0 {
		ctx = storage.RequireExisting(ctx)
	}
	if s.access == reads && isDurable(p) && p.Driver.Describe().Capabilities&storage.Local == 0 {
		ctx = readonly.Request(ctx) // no lock keeps this command from a server that runs elsewhere
	}
	opened, err := p.OpenListed(ctx, s.log, s.catalogue, accept)
	if opened == nil {
		return nil, nil, explainAbsence(err, p)
	}
	s.open = append(s.open, opened)
	if missing, lacks := errors.AsType[*store.MissingError](err); lacks {
		for _, id := range missing.Logs {
			s.lost[id] = true
		}
		return opened, missing.Logs, nil
	}
	if mustExist && s.plan.Dir() != "" && stopped.IsUnused(s.plan.Dir()) { // a database opens even if it is a wrong one
		if logs, err := opened.Logs(ctx, storage.LogID{}, 1); len(logs) == 0 {
			return nil, nil, cmp.Or(err, s.noState())
		}
	}
	return opened, nil, nil
}

// isUncreated reports whether an error of openStore means that the server has yet to create the store.
func (s *storeSet) isUncreated(err error) bool { return s.catalogued && errors.Is(err, errNoData) }

func isDurable(p *store.Planned) bool {
	return p.Driver.Describe().Capabilities&storage.Persistent != 0
}

// location says where a store is. It does not show a connection string, which may have a password.
func location(p *store.Planned) string {
	if paths := p.Paths(); len(paths) > 0 {
		return "in " + stopped.Absolute(paths[0])
	}
	return "of the driver " + p.Driver.Describe().Name
}

// announce says where the command writes.
func (s *storeSet) announce(name string) {
	if p := s.plan.Find(name); p != nil {
		fmt.Fprintf(s.notes, "target: store %q %s\n", name, location(p))
	}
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

func (s *storeSet) closeStore(ctx context.Context, opened *store.Store) error {
	s.open = slices.DeleteFunc(s.open, func(other *store.Store) bool { return other == opened })
	_, err := opened.Close(ctx)
	return err
}

func (s *storeSet) close(ctx context.Context) (err error) {
	for len(s.open) > 0 {
		err = errors.Join(err, s.closeStore(ctx, s.open[0]))
	}
	if s.catalogue != nil {
		err = errors.Join(err, s.catalogue.Close())
	}
	if s.restoreUser != nil {
		s.restoreUser()
	}
	return err
}
