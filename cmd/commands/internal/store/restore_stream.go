package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"time"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/backupstream"
	"github.com/trellismq/trellis/cmd/commands/internal/datafile"
	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/sdk/storage"
)

// streamRestoreGCPercent keeps the heap near what is in use. The restore runs two engines, whose buffers have no
// pointers and so cost little to collect. By default, the heap could grow to twice their size.
const streamRestoreGCPercent = 25

// restoreStream runs `restore --stream`.
func restoreStream(ctx context.Context, cmd *cli.Command, drivers daemon.Drivers) error {
	switch {
	case cmd.String("stream") == "":
		return usage.Errorf("--stream needs the name of a stream")
	case cmd.IsSet("account") && cmd.String("account") == "":
		return usage.Errorf("--account needs the name of an account")
	case cmd.Bool("replace") || cmd.Bool("keep-set-aside"):
		return usage.Errorf("--stream replaces nothing: delete the existing stream first")
	}
	if os.Getenv("GOGC") == "" {
		defer debug.SetGCPercent(debug.SetGCPercent(streamRestoreGCPercent))
	}
	keys, err := backupKeys(cmd, drivers)
	if err != nil {
		return err
	}
	online := func(ctx context.Context, cmd *cli.Command, socket, _ string) error {
		return restoreStreamOnline(ctx, cmd, socket, keys)
	}
	return orOnline(online, unlockedAction(drivers, restoreStreamStopped))(ctx, cmd)
}

// streamRestore restores one stream of a backup.
type streamRestore struct {
	*backupstream.Found
	cmd      *cli.Command
	input    *datafile.Input
	request  api.RestoreRequest
	progress *bar
	expired  uint64   // messages that are past max_age
	notes    []string // on what is not restored as it was; printed after success
}

// findStream verifies the backup, and finds the stream that the flags name. The caller closes the result.
func findStream(
	ctx context.Context, cmd *cli.Command, keys transfer.Keys, place datafile.Place,
) (*streamRestore, error) {
	name := cmd.String("from")
	in, err := datafile.Open(ctx, name, cmd.Root().Reader)
	if err != nil {
		return nil, err
	}
	r := &streamRestore{cmd: cmd, input: in, progress: newBarOrLines(cmd.Root().ErrWriter)}
	defer r.progress.end()
	in.Progress = r.progress.check
	wanted := backupstream.Selection{Account: cmd.String("account"), Name: cmd.String("stream"), Keys: keys}
	r.Found, err = backupstream.Find(ctx, in, wanted, place)
	if err == nil {
		r.request.Config, err = r.StreamConfig()
		r.request.State.Messages = r.Messages
	}
	if err != nil {
		r.close()
		return nil, fmt.Errorf("%s: %w", datafile.Title(name), err)
	}
	r.admitConsumers()
	return r, nil
}

// admitConsumers raises a max_consumers that was lowered after the consumers were created. A restore would refuse them.
func (r *streamRestore) admitConsumers() {
	config := &r.request.Config
	if config.MaxConsumers > 0 && config.MaxConsumers < r.Consumers {
		r.notes = append(r.notes, fmt.Sprintf("its max_consumers was %d, and is now %d, the number of its consumers",
			config.MaxConsumers, r.Consumers))
		config.MaxConsumers = r.Consumers
	}
}

func (r *streamRestore) close() {
	if r.Found != nil {
		r.Found.Close()
	}
	r.input.Close()
}

// chooseStore returns the store that gets the stream: that of --store, the one that the stream names, the one that it
// was in, or the default. It names that in the stream's metadata if a new stream would go elsewhere.
func (r *streamRestore) chooseStore(defaultStore string, exists func(string) bool) (string, error) {
	config := &r.request.Config
	flag, named := r.cmd.String("store"), config.Metadata[metakey.Store]
	usual, former := cmp.Or(named, defaultStore), cmp.Or(r.Store, r.SealedStore)
	chosen := usual
	switch {
	case flag != "" && !exists(flag):
		return "", unknownStore(flag)
	case flag != "":
		chosen = flag
	case named != "" && !exists(named):
		return "", fmt.Errorf("%s belongs into store %q, which this server lacks: choose another with --store",
			streamTitle(r.Stream), named)
	case named == "" && former != store.Implicit && exists(former):
		chosen = former
	}
	if chosen != usual {
		metadata := map[string]string{}
		maps.Copy(metadata, config.Metadata)
		metadata[metakey.Store] = chosen
		config.Metadata = metadata
		r.notes = append(r.notes, fmt.Sprintf("its metadata %s now names store %q", metakey.Store, chosen))
	}
	return chosen, nil
}

// checkSpace fails if the stream would leave the server too little room in a store.
func (r *streamRestore) checkSpace(place datafile.Place, in string) error {
	disk := place.Disks.Find(in)
	if disk == nil {
		return nil
	}
	size := disk.SizeOf(r.leastSize())
	return adviseOnSpace(place.Disks.CheckGrowth(map[string]int64{in: size}))
}

// leastSize returns what the stream is sure to need. The size of a compressed one is unknown.
func (r *streamRestore) leastSize() storage.LogState {
	if r.request.Config.Compression == api.S2Compression {
		return storage.LogState{}
	}
	return storage.LogState{Count: r.Messages, Bytes: r.Bytes}
}

// useOneReplica prepares the stream for a server that is in no cluster.
func (r *streamRestore) useOneReplica() {
	if config := &r.request.Config; config.Replicas > 1 {
		r.notes = append(r.notes, fmt.Sprintf("it had %d replicas, and now has 1", config.Replicas))
		config.Replicas = 1
	}
}

// send passes the stream's archive to a function that restores it, and reports the result.
func (r *streamRestore) send(ctx context.Context, restore func(archive io.Reader) (api.StreamState, error)) error {
	notes := r.cmd.Root().ErrWriter
	log := slog.New(slog.NewTextHandler(notes, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if err := r.noteExpiry(); err != nil {
		return err
	}
	err := r.Archive(ctx, log, r.progress.stream, func(archive io.Reader) (err error) {
		r.request.State, err = restore(archive)
		return err
	})
	r.progress.end()
	switch {
	case errors.Is(err, api.ErrStreamNameExistRestoreFailed):
		return r.exists()
	case err != nil:
		return fmt.Errorf("%s: %w", streamTitle(r.Stream), err)
	}
	if r.expired > 0 {
		r.request.State.Messages = min(r.request.State.Messages, r.Messages-r.expired)
	}
	announceAccount(r.cmd, r.Account)
	printStream(r.cmd, "restored", &r.request)
	for _, note := range r.notes {
		fmt.Fprintln(notes, note)
	}
	return nil
}

// noteExpiry counts the messages that the server will remove at once.
func (r *streamRestore) noteExpiry() (err error) {
	maxAge := r.request.Config.MaxAge
	if maxAge <= 0 {
		return nil
	}
	r.expired, err = r.CountBefore(time.Now().Add(-maxAge))
	if r.expired > 0 {
		r.notes = append(r.notes, fmt.Sprintf("warning: %d of its %d messages are older than its max_age of %v, "+
			"and expire at once", r.expired, r.Messages, maxAge))
	}
	return err
}

func (r *streamRestore) exists() error {
	return fmt.Errorf("%s already exists, and was left as it is. To replace it, delete it first", streamTitle(r.Stream))
}

func restoreStreamStopped(ctx context.Context, cmd *cli.Command, s *storeSet) error {
	if err := cmp.Or(stopped.CheckHasStores(cmd.String("c"), s.plan), s.checkStopped()); err != nil {
		return err
	}
	if configured.Replicated(s.options) {
		return errors.New("the server belongs to a cluster, and only that knows which names are free: " +
			"start the server, and run this command again")
	}
	place := datafile.Place{Disks: s.disks()}
	r, err := findStream(ctx, cmd, s.keys, place)
	if err != nil {
		return err
	}
	defer r.close()
	if r.request.Config.Storage == api.MemoryStorage {
		return fmt.Errorf("%s is kept in memory: start the server, and run this command again", streamTitle(r.Stream))
	}
	name, err := r.chooseStore(s.plan.Of(store.Default), func(name string) bool { return s.plan.Find(name) != nil })
	if err != nil {
		return err
	}
	if err := checkStaysSealed(cmd, r.Origin, name, s.plan.Find(name).Master != nil); err != nil {
		return fmt.Errorf("%s: %w", streamTitle(r.Stream), err)
	}
	if err := r.checkSpace(place, name); err != nil {
		return err
	}
	if err := s.lock(creates); err != nil {
		return err
	}
	return r.importInto(ctx, s, name)
}

func (r *streamRestore) importInto(ctx context.Context, s *storeSet, name string) error {
	if _, _, err := s.openStore(ctx, name, false); err != nil {
		return err
	}
	s.announce(name)
	r.useOneReplica()
	stores := persistentOnly{streamhost.NewStoreSet(s), s}
	return s.streams(ctx, r.Account, stores, name, func(a *jetstream.UnservedAccount) error {
		if err := r.checkNoReplica(ctx, s); err != nil {
			return err
		}
		r.noteMirrors(s.storedConfigs(ctx, r.Account))
		return r.send(ctx, func(archive io.Reader) (api.StreamState, error) {
			return a.Import(ctx, &r.request, archive, func(string, uint64, uint64) {})
		})
	})
}

// checkNoReplica fails if a store has a replica of the stream's name. A single server reserves that name.
func (r *streamRestore) checkNoReplica(ctx context.Context, s *storeSet) error {
	for _, opened := range s.open {
		session, _ := opened.Session()
		names, err := engine.Names(ctx, session)
		if err != nil {
			return err
		}
		isNamesake := func(n engine.Name) bool { return n.Account == r.Account && n.Stream == r.Name }
		if slices.ContainsFunc(slices.Collect(maps.Values(names)), isNamesake) {
			return r.exists()
		}
	}
	return nil
}
