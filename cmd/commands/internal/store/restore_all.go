package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/datafile"
	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/internal/base/shellword"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

// restoreMarkKey is the document that keeps the server from starting until all stores are restored. It holds the ID of
// the backup.
var restoreMarkKey = store.UnfinishedKey(storage.LogID{15: 0xff})

// serverRestore restores the backup of a whole server.
type serverRestore struct {
	*restoration
	archive  *serverbackup.Archive
	file     io.ReaderAt
	progress *bar
	space    restoreSpace
}

func (s *storeSet) restoreServer(ctx context.Context, cmd *cli.Command, in *datafile.Input) (err error) {
	r := &serverRestore{restoration: s.newRestoration(cmd), file: in.ReaderAt(), progress: newBarOrLines(s.notes)}
	r.archive, err = verifyBackup(ctx, in, s.keys, r.progress)
	if err != nil {
		return err
	}
	if !cmd.Bool("here") {
		if err := r.checkOrigin(cmd.String("c")); err != nil {
			return err
		}
	}
	if err := r.matchConfiguration(); err != nil {
		return err
	}
	if err := r.space.checkIfAllNew(ctx, s, r.parts); err != nil {
		return err
	}
	if err := s.lock(creates); err != nil {
		return err
	}
	r.stayInImplicitStore()
	if err := r.checkSeals(cmd); err != nil {
		return err
	}
	if err := r.openExisting(ctx); err != nil {
		return err
	}
	if err := r.checkConflicts(ctx); err != nil {
		return err
	}
	if err := r.checkOverlaps(ctx); err != nil {
		return err
	}
	if err := r.space.check(ctx, s, r.parts); err != nil {
		return err
	}
	if err := r.write(ctx); err != nil {
		return err
	}
	s.reportDeletedStreams(cmd, r.parts)
	return nil
}

// checkSeals leaves out the deployments, which a running server keeps in any store too.
func (r *serverRestore) checkSeals(cmd *cli.Command) error {
	for _, part := range r.parts {
		if part.Part.Store == "" || len(part.Logs) == 0 {
			continue
		}
		if err := checkStaysSealed(cmd, part.Origin, part.into.Name, part.into.Master != nil); err != nil {
			return fmt.Errorf("%v: %w", part.Part, err)
		}
	}
	return nil
}

// checkFolders fails if a relative path may not lead to the server's data.
func (r *serverRestore) checkFolders() error {
	return cmp.Or(r.workdir.Check("store_dir", r.plan.Dir()), r.workdir.CheckStores(r.plan.Stores...),
		r.workdir.Check("the resolver", serverbackup.ResolverDir(r.options)))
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

// matchConfiguration finds a place for each part. It opens and creates nothing.
func (r *serverRestore) matchConfiguration() error {
	if r.archive.Accounts > 0 && serverbackup.ResolverDir(r.options) == "" {
		return errors.New("it has account JWTs, but the configuration has no resolver with a dir: " +
			"add one, or restore each store with --store")
	}
	if err := cmp.Or(r.checkFolders(), r.plan.Settled()); err != nil {
		return err
	}
	var lacking []string
	for _, part := range r.archive.Stores {
		switch into := r.storeFor(part.Part); {
		case into != nil && isDurable(into):
			r.parts = append(r.parts, restoredPart{storeBackup{part, r.file}, into})
		case len(part.Logs) == 0:
		case part.Store == store.Implicit:
			return fmt.Errorf("it has %v, whose streams go to the default store, but that keeps nothing on this "+
				"server: make a durable store the default one", part)
		default:
			lacking = append(lacking, part.String())
		}
	}
	if len(lacking) > 0 {
		return fmt.Errorf("it has %s, for which the configuration has no durable store: "+
			"add one of that name, with any driver, or restore the others with --store", strings.Join(lacking, " and "))
	}
	return nil
}

// storeFor returns the store that gets a part, or nil. The implicit store's part goes where new streams would. A server
// finds its deployments in any store of its own.
func (r *serverRestore) storeFor(part serverbackup.Part) *store.Planned {
	if part.Store == store.Implicit {
		return r.storeForImplicit()
	}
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

func (r *serverRestore) storeForImplicit() *store.Planned {
	into := r.plan.Find(r.plan.LocalDefault())
	isUsable := into != nil && isDurable(into)
	if dir := r.plan.Dir(); !isUsable && dir != "" && !storedir.LacksFileStore(dir) {
		return r.plan.Find(store.Implicit) // the server has no better place, and uses that one
	}
	return into
}

// stayInImplicitStore keeps the implicit store's part there if the server still serves some of its logs from there.
func (r *serverRestore) stayInImplicitStore() {
	implicit := r.plan.Find(store.Implicit)
	isThere := func(l storage.LogInfo) bool {
		where, _ := r.catalogue.Where(l.ID)
		return where == store.Implicit
	}
	for i, part := range r.parts {
		if implicit != nil && part.Part.Store == store.Implicit && slices.ContainsFunc(part.Logs, isThere) {
			r.parts[i].into = implicit
		}
	}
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
func (s *storeSet) openIfExists(ctx context.Context, p *store.Planned) error {
	if len(p.Paths()) == 0 {
		ctx = storage.RequireExisting(ctx)
	}
	_, _, err := s.openPlanned(ctx, p, true)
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
	write := func(guard func(target) transfer.Target) error { return r.writeStores(ctx, guard) }
	if err := r.writeParts(ctx, r.out, r.parts, r.space.spaceNeed, write, r.report); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // the rest is short, and the server needs it
	if err := r.deleteStale(ctx); err != nil {
		return err
	}
	for _, part := range r.parts {
		if err := clearRestoreMark(ctx, r.Store(part.into.Name)); err != nil {
			return err
		}
	}
	r.reportDeletedConsumers(r.out, r.parts)
	printLeftOut(r.out, r.archive)
	return nil
}

func (r *serverRestore) writeAccounts() error {
	if r.archive.Accounts == 0 {
		return nil
	}
	dir := serverbackup.ResolverDir(r.options)
	written, err := r.archive.RestoreAccounts(r.file, dir)
	if err != nil {
		return err
	}
	fmt.Fprintf(r.out, "restored the account resolver in %s: %s; kept %d that are not older\n",
		stopped.Absolute(dir), terminal.Counted(written, "file"), r.archive.Accounts-written)
	return nil
}

// writeStores marks all stores as unfinished, and then writes them.
func (r *serverRestore) writeStores(ctx context.Context, guard func(target) transfer.Target) error {
	defer r.progress.end()
	mark := storage.Document{Key: restoreMarkKey, Value: []byte(r.archive.ID), Revision: 1}
	for _, part := range r.parts {
		if err := apply(ctx, r.Store(part.into.Name), storage.Op{Kind: storage.Put, Document: mark}); err != nil {
			return err
		}
	}
	for _, part := range r.parts {
		to, err := newTarget(r.Store(part.into.Name))
		if err == nil {
			err = r.restorePart(ctx, part.storeBackup, guard(to), true, r.progress)
		}
		if err != nil {
			return fmt.Errorf("%v: %w", part.Part, err)
		}
	}
	return nil
}

func (r *serverRestore) report() {
	for _, part := range r.parts {
		where := location(part.into)
		if part.Part.Store != "" && part.Part.Store != part.into.Name {
			where = fmt.Sprintf("into store %q %s", part.into.Name, where)
		}
		fmt.Fprintf(r.out, "restored %v %s: %s\n", part.Part, where, summary(part.Report))
	}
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
