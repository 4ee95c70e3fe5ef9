package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/terminal"
	"github.com/trellismq/trellis/internal/base/shellword"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/internal/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/plugins/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

// restoreMarkKey is the document that keeps the server from starting until all stores are restored. It holds the ID of
// the backup.
var restoreMarkKey = store.UnfinishedKey(storage.LogID{15: 0xff})

// serverRestore restores the backup of a whole server.
type serverRestore struct {
	*storeSet
	archive  *serverbackup.Archive
	out      io.Writer
	progress *bar
	replace  bool
	parts    []restoredPart
	stale    map[*store.Store]streamSet // the streams that --replace deletes
}

// restoredPart is a part of the backup with the store that gets it.
type restoredPart struct {
	serverbackup.Part
	report *transfer.Report
	into   *store.Planned
}

func (s *storeSet) restoreServer(ctx context.Context, cmd *cli.Command, file *os.File) error {
	archive, err := openArchive(file)
	if err != nil {
		return err
	}
	r := &serverRestore{
		storeSet: s, archive: archive, out: cmd.Root().Writer, progress: newBarOrLines(s.notes),
		replace: cmd.Bool("replace"), stale: make(map[*store.Store]streamSet),
	}
	defer r.progress.end()
	if !cmd.Bool("here") {
		if err := r.checkOrigin(cmd.String("c")); err != nil {
			return err
		}
	}
	if err := r.matchConfiguration(ctx); err != nil {
		return err
	}
	if err := s.lock(creates); err != nil {
		return err
	}
	if err := r.openExisting(ctx); err != nil {
		return err
	}
	if err := r.checkConflicts(ctx); err != nil {
		return err
	}
	return r.write(ctx)
}

// checkOrigin refuses to create data where the backup shows that the server of the same file would not look.
func (r *serverRestore) checkOrigin(file string) error {
	origin, dir := r.archive.Origin, r.plan.Dir()
	if origin == nil || !storedir.SameFile(origin.File, file) || stopped.IsAbsent(origin.Dir) {
		return nil
	}
	if _, hasRun := storedir.ReadWorkdir(dir); hasRun {
		return nil
	}
	if !storedir.SameFile(origin.Dir, ".") {
		r.workdir = r.workdir.Doubt("the server of the backup has run in " + origin.Dir)
	}
	if filepath.IsAbs(dir) || dir != "" && filepath.Join(origin.Dir, dir) == origin.StoreDir {
		return nil
	}
	return fmt.Errorf("its server has used the store directory %s, but the configuration leads to %s: "+
		"set store_dir if the server gets it by a flag, or add --here to restore all the same",
		origin.StoreDir, stopped.Absolute(store.Directory(r.options)))
}

// matchConfiguration verifies the backup, and finds a place for each part. It opens and creates nothing.
func (r *serverRestore) matchConfiguration(ctx context.Context) error {
	resolver := serverbackup.ResolverDir(r.options)
	if r.archive.Accounts > 0 && resolver == "" {
		return errors.New("it has account JWTs, but the configuration has no resolver with a dir: " +
			"add one, or restore each store with --store")
	}
	err := cmp.Or(r.workdir.Check("store_dir", r.plan.Dir()), r.workdir.CheckStores(r.plan.Stores...),
		r.workdir.Check("the resolver", resolver), r.plan.Settled())
	if err != nil {
		return err
	}
	reports, err := r.archive.Verify(ctx, r.progress.check)
	r.progress.end()
	if err != nil {
		return err
	}
	var lacking []string
	for i, part := range r.archive.Parts {
		switch into := r.storeFor(part); {
		case into != nil && isDurable(into):
			r.parts = append(r.parts, restoredPart{Part: part, report: reports[i], into: into})
		case len(reports[i].Logs) > 0:
			lacking = append(lacking, part.String())
		}
	}
	if len(lacking) > 0 {
		return fmt.Errorf("it has %s, for which the configuration has no durable store: "+
			"add one of that name, with any driver, or restore the others with --store", strings.Join(lacking, " and "))
	}
	return nil
}

// storeFor returns the store that gets a part, or nil. A server finds its deployments in any store of its own.
func (r *serverRestore) storeFor(part serverbackup.Part) *store.Planned {
	if part.Store != "" {
		return r.plan.Find(part.Store)
	}
	for _, p := range r.plan.Stores {
		if isDurable(&p) && !p.IsShared() {
			return &p
		}
	}
	return r.plan.Find(store.Implicit)
}

// openExisting opens the stores that may hold data, and recognizes an interrupted restore of the same backup.
func (r *serverRestore) openExisting(ctx context.Context) error {
	for _, p := range r.plan.Stores {
		err := r.checkLocation(&p)
		if err != nil {
			return err
		}
		switch isTarget := slices.ContainsFunc(r.parts, goesInto(p.Name)); {
		case p.IsShared() && isTarget:
			err = r.keepIfInUse(ctx, &p)
		case isDurable(&p) && !p.IsShared() && !lacksFiles(&p):
			err = r.openIfExists(ctx, &p)
		}
		if err != nil {
			return err
		}
	}
	for _, opened := range r.open {
		mark, err := documentOf(ctx, opened, restoreMarkKey)
		if err != nil && !r.replace {
			return err
		}
		r.replace = r.replace || mark != nil && string(mark.Value) == r.archive.ID
	}
	return nil
}

// openIfExists opens a store, but creates no tables in an empty database.
func (r *serverRestore) openIfExists(ctx context.Context, p *store.Planned) error {
	if len(p.Paths()) == 0 {
		ctx = storage.RequireExisting(ctx)
	}
	_, _, err := r.openPlanned(ctx, p, true)
	if _, lost := errors.AsType[*store.MissingError](err); lost || errors.Is(err, errNoData) {
		return nil
	}
	return err
}

func goesInto(name string) func(restoredPart) bool {
	return func(part restoredPart) bool { return part.into.Name == name }
}

// keepIfInUse leaves out a shared store that has data. The rest of the cluster may be serving it.
func (r *serverRestore) keepIfInUse(ctx context.Context, p *store.Planned) error {
	unkeyed := *p
	unkeyed.Master = nil // a key would have to be written to a new store
	opened, err := r.peek(ctx, &unkeyed)
	if errors.Is(err, store.ErrSealed) {
		opened, err = r.peek(ctx, p)
	}
	if err != nil {
		return err
	}
	logs, err := opened.Logs(ctx, storage.LogID{}, 1)
	interrupted := errors.Is(opened.Finished(ctx), store.ErrUnfinished)
	if len(logs) > 0 && !interrupted {
		r.parts = slices.DeleteFunc(r.parts, goesInto(p.Name))
		fmt.Fprintf(r.out, "kept store %q: it is shared, and has data. To replace that, stop all servers and restore "+
			"with --store %s --replace\n", p.Name, shellword.Quote(p.Name))
	}
	return errors.Join(err, r.closeStore(ctx, opened))
}

func (r *serverRestore) write(ctx context.Context) error {
	for _, part := range r.parts {
		opened, _, err := r.openPlanned(ctx, part.into, true)
		if err == nil {
			_, err = newTarget(opened)
		}
		if err != nil {
			return err
		}
	}
	// This comes first, because only an attempt shows whether the directory can be written.
	if err := r.writeAccounts(); err != nil {
		return fmt.Errorf("the account resolver: %w", err)
	}
	mark := storage.Document{Key: restoreMarkKey, Value: []byte(r.archive.ID), Revision: 1}
	for _, part := range r.parts {
		if err := apply(ctx, r.Store(part.into.Name), storage.Op{Kind: storage.Put, Document: mark}); err != nil {
			return err
		}
	}
	for _, part := range r.parts {
		if err := r.writePart(ctx, part); err != nil {
			return fmt.Errorf("%v: %w", part.Part, err)
		}
	}
	for in, streams := range r.stale {
		if err := r.deleteStreams(ctx, in, streams); err != nil {
			return fmt.Errorf("store %q: %w", in.Name(), err)
		}
	}
	for _, part := range r.parts {
		if err := clearRestoreMark(ctx, r.Store(part.into.Name)); err != nil {
			return err
		}
	}
	printLeftOut(r.out, r.archive)
	return nil
}

func (r *serverRestore) writeAccounts() error {
	if r.archive.Accounts == 0 {
		return nil
	}
	dir := serverbackup.ResolverDir(r.options)
	written, err := r.archive.RestoreAccounts(dir)
	if err != nil {
		return err
	}
	fmt.Fprintf(r.out, "restored the account resolver in %s: %s; kept %d that are not older\n",
		stopped.Absolute(dir), terminal.Counted(written, "file"), r.archive.Accounts-written)
	return nil
}

func (r *serverRestore) writePart(ctx context.Context, part restoredPart) error {
	to, err := newTarget(r.Store(part.into.Name))
	if err != nil {
		return err
	}
	return r.restoreStore(ctx, r.out, to, func() (*transfer.Report, error) {
		report, err := transfer.Restore(ctx, r.archive.Reader(part.Store), to.Target, true, r.progress.show)
		r.progress.end()
		if err == nil {
			fmt.Fprintf(r.out, "restored %v %s: %s\n", part.Part, location(part.into), summary(report))
		}
		return report, err
	})
}

func clearRestoreMark(ctx context.Context, in *store.Store) error {
	if mark, err := documentOf(ctx, in, restoreMarkKey); mark == nil {
		return err
	}
	return apply(ctx, in, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: restoreMarkKey}})
}

// apply writes one durable batch.
func apply(ctx context.Context, in *store.Store, ops ...storage.Op) error {
	to, err := newTarget(in)
	if err != nil {
		return err
	}
	return to.Write(ctx, ops...)
}

// documentOf returns a document of a store, or nil.
func documentOf(ctx context.Context, in *store.Store, key []byte) (*storage.Document, error) {
	session, _ := in.Session()
	defer session.Close(ctx) //nolint:errcheck // nothing was written
	found, err := session.Documents(ctx, key, append(slices.Clone(key), 0), 1)
	if err != nil || len(found) == 0 {
		return nil, err
	}
	return &found[0], nil
}
