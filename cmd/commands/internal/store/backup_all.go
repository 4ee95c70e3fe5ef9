package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"sync"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/datafile"
	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/headroom"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/readonly"
)

// backUpAll backs up a whole server that is stopped.
func backUpAll(ctx context.Context, cmd *cli.Command, s *storeSet) error {
	resolver := serverbackup.ResolverDir(s.options)
	if err := stopped.CheckHasStores(cmd.String("c"), s.plan); err != nil && resolver == "" {
		return err
	}
	if err := s.lock(reads); err != nil {
		return err
	}
	return backUpLockedServer(ctx, cmd, s)
}

// backUpLockedServer is backUpAll once the stores are locked.
func backUpLockedServer(ctx context.Context, cmd *cli.Command, s *storeSet) error {
	resolver := serverbackup.ResolverDir(s.options)
	if err := cmp.Or(s.plan.Settled(), s.workdir.Check("the resolver", resolver)); err != nil {
		return err
	}
	sealing := sealingOf(cmd)
	contents, err := s.serverContents(ctx, sealing)
	if err != nil {
		return err
	}
	if err := s.checkNotLeftover(ctx); err != nil {
		return err
	}
	if err := contents.ChooseCopies(ctx, serverbackup.LocationsIn(s.catalogue)); err != nil {
		return err
	}
	expected, err := contents.Size(ctx)
	if err != nil {
		return err
	}
	return writeServerBackup(ctx, cmd, s.disks(), expected, sealing.Keys(), func(to io.Writer, progress *bar) error {
		return contents.Write(ctx, to, progress.show)
	})
}

// serverContents opens all durable stores.
func (s *storeSet) serverContents(ctx context.Context, sealing serverbackup.Sealing) (*serverbackup.Contents, error) {
	contents := &serverbackup.Contents{Options: s.options, Catalogue: s.catalogue}
	for name := range s.catalogue.Stores() {
		if s.plan.Find(name) == nil {
			return nil, serverbackup.NotConfigured(name)
		}
	}
	for _, p := range s.plan.Stores {
		if err := s.addSource(ctx, contents, &p, sealing); err != nil {
			return nil, err
		}
	}
	// Without a durable default store of its own, a member keeps its deployments with the cluster's metadata.
	if p := s.plan.Find(s.plan.Of(store.Default)); p == nil || isDurable(p) && !p.IsShared() {
		return contents, nil
	}
	if err := s.openMetadata(readonly.Request(ctx)); err != nil {
		return nil, fmt.Errorf("opening the cluster's metadata: %w", err)
	}
	if metadata := s.Store(storedir.Meta); metadata != nil {
		session, _ := metadata.Session()
		contents.Metadata = &serverbackup.Source{Reader: session, Seal: sealing.Of(metadata)}
	}
	return contents, nil
}

func (s *storeSet) addSource(
	ctx context.Context, contents *serverbackup.Contents, p *store.Planned, sealing serverbackup.Sealing,
) error {
	if !isDurable(p) {
		contents.LeaveOut("store %q: it is in memory", p.Name)
		return nil
	}
	var opened *store.Store
	var err error
	if p.IsShared() {
		contents.HasShared = true
		opened, err = s.peek(storage.RequireExisting(ctx), p)
	} else {
		opened, _, err = s.openStore(ctx, p.Name, false)
	}
	switch {
	case s.isUncreated(err):
		contents.LeaveOut("store %q: the server has not created it yet", p.Name)
		return nil
	case err != nil:
		return err
	case contents.IsCurrent(opened):
		source := serverbackup.Source{
			Store: p.Name, Seal: sealing.Of(opened), Shared: p.IsShared(), Unguarded: p.IsShared(),
		}
		source.Reader, _ = opened.Session()
		contents.Sources = append(contents.Sources, source)
	}
	return opened.Finished(ctx)
}

// peek opens a shared store without taking it from its owner. This server's catalogue does not apply to it.
func (s *storeSet) peek(ctx context.Context, p *store.Planned) (*store.Store, error) {
	unlisted, err := store.OpenCatalogue("")
	if err != nil {
		return nil, err
	}
	opened, err := p.OpenListed(readonly.Request(ctx), slog.New(slog.DiscardHandler), unlisted, false)
	if err == nil {
		s.open = append(s.open, opened)
	}
	return opened, explainAbsence(err, p)
}

// backUpAllOnline backs up a whole server that runs.
func backUpAllOnline(ctx context.Context, cmd *cli.Command, socket, _ string) error {
	server, err := inspectIfKnown(ctx, socket)
	if err != nil {
		return err
	}
	response, keys, err := requestBackup(ctx, cmd, socket, serverbackup.AllParameter, server.Stores)
	if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // it was read
	if response.Header.Get(wiring.BackupRecords) != "" {
		return errors.New("the server runs a release without --all: upgrade it, or stop it for the backup")
	}
	total, _ := strconv.ParseUint(response.Header.Get(serverbackup.SizeHeader), 10, 64) // it is only an estimate
	return writeServerBackup(ctx, cmd, server.Disks, total, keys, func(to io.Writer, progress *bar) error {
		_, err := io.Copy(io.MultiWriter(to, &download{bar: progress, total: total}), response.Body)
		if failure := response.Trailer.Get(wiring.BackupFailure); failure != "" {
			return errors.New(failure)
		}
		return err
	})
}

// writeServerBackup writes a backup of about the expected size, and prints what it has and lacks.
func writeServerBackup(
	ctx context.Context, cmd *cli.Command, disks headroom.Disks, expected uint64, keys transfer.Keys,
	write func(io.Writer, *bar) error,
) error {
	var archive *serverbackup.Archive
	err := writeOut(ctx, cmd, disks, func(out *datafile.Output) (err error) {
		if err := out.Expect(expected); err != nil {
			return err
		}
		progress := newBarOrLines(cmd.Root().ErrWriter)
		defer progress.end()
		archive, err = verifyWhileWriting(ctx, out, keys, func(to io.Writer) error { return write(to, progress) })
		if err == nil && len(archive.Parts) == 0 && archive.Accounts == 0 {
			return errors.New("the server has no durable store of its own, and no account JWTs")
		}
		return err
	})
	if err != nil {
		return err
	}
	printParts(reportWriter(cmd), "backed up", archive)
	for _, part := range archive.Stores {
		if part.IsSealed && part.Store != "" {
			announceSeal(reportWriter(cmd), part.Store)
		}
	}
	if name := cmd.String("out"); name != datafile.Standard {
		fmt.Fprintln(cmd.Root().Writer, "wrote", stopped.Absolute(name))
	}
	return nil
}

// verifyWhileWriting passes the backup that write produces to out, and verifies it on the way.
func verifyWhileWriting(
	ctx context.Context, out io.Writer, keys transfer.Keys, write func(io.Writer) error,
) (*serverbackup.Archive, error) {
	reader, writer := io.Pipe()
	var archive *serverbackup.Archive
	var damage error
	var verifying sync.WaitGroup
	verifying.Go(func() {
		archive, damage = serverbackup.Scan(ctx, reader, keys, nil)
		_ = reader.CloseWithError(damage) // never fails
	})
	err := write(io.MultiWriter(out, writer))
	_ = writer.CloseWithError(err) // never fails
	verifying.Wait()
	return archive, cmp.Or(err, damage)
}
