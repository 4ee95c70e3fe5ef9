package rowstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

const moveAdvice = "Put the old dsn back, or the next start uses the new one. To move the store without a loss, " +
	"stop the server, copy the database, change dsn, and start the server. " +
	"Or add the new database as a second store with `move_from`"

var (
	errOtherDatabase = errors.New(
		"it does not lead to this store's database, or another server has taken that over.\n" + moveAdvice)
	errOldCopy = errors.New("it leads to a copy that lacks acknowledged writes, which the current database has.\n" +
		moveAdvice)
)

// OpenServer is Open for a database server. A reload can change the store's connection string.
func OpenServer(
	ctx context.Context, settings *option.Settings, parse Parse, config Config,
) (storage.Store, storage.Opening, error) {
	config.Prefix = Prefix.Get(settings)
	config.TakeOver = TakeOver.Get(settings)
	s := newStore(ctx, config)
	hosts, err := newHostList(s, settings, parse)
	if err != nil {
		return nil, storage.Opening{}, err
	}
	s.hosts = connectorOf(hosts)
	serial, opening, err := s.open(ctx, sql.OpenDB(s.hosts))
	if err != nil {
		return nil, storage.Opening{}, err
	}
	return &serverStore{Serial: serial, store: s, parse: parse}, opening, nil
}

type serverStore struct {
	*storage.Serial
	store *Store
	parse Parse
}

// OnStop makes the store call stopped when it finds, without a write, that it was taken over or has lost writes.
func (s *serverStore) OnStop(stopped func(cause error)) {
	if w := s.store.watch; w != nil {
		w.stopped.Store(&stopped)
	}
}

// Close implements [storage.Store]. If ctx ends first, it also interrupts a transaction in the background, behind which
// the batches may be waiting.
func (s *serverStore) Close(ctx context.Context) (storage.State, error) {
	defer context.AfterFunc(ctx, s.store.interrupt)()
	return s.Serial.Close(ctx)
}

// AnnounceShutdown makes the store tell other claimants that its owner is shutting down.
func (s *serverStore) AnnounceShutdown(context.Context) error {
	if w := s.store.watch; w != nil {
		w.isDeparting.Store(true)
	}
	return nil
}

// Silence returns how long the database has not answered.
func (s *serverStore) Silence() time.Duration { return s.store.silence.length() }

// ReloadCredentials reads the connection string again. A changed one must lead to the same store, with all its writes.
// If the store's dsn_file is missing or cut off, the store keeps the string that it has read last.
func (s *serverStore) ReloadCredentials(ctx context.Context, settings *option.Settings) (commit func(), err error) {
	store, current := s.store, s.store.hosts.Load()
	dsn, err := ConnectionString(settings)
	// Each new connection reads the files that the string names, so they may be incomplete now.
	if err == nil && dsn == current.first.dsn && !current.isPrefix(dsn) {
		return func() {}, nil
	}
	next, err := newHostList(store, settings, s.parse)
	if err == nil {
		err = store.checkReaches(ctx, next)
	}
	if err == nil {
		return func() { store.switchTo(next) }, nil
	}
	hasSameFile := current.file != "" && current.file == DSNFile.Get(settings) && DSN.Get(settings) == ""
	// A file that cannot be read counts as empty. Any other text that fails may be a mistake, and so is refused.
	isIncomplete := current.isPrefix(dsn) || next == nil && dsn == *current.latest.Load()
	if hasSameFile && isIncomplete {
		store.config.Log.Warn("The store is kept, and will read its files when it can",
			"dsn_file", current.file, "error", err)
		return func() {}, nil
	}
	return nil, fmt.Errorf("the new connection string: %w", err)
}

// checkReaches fails unless hosts lead to a database in which this store is the holder. That database may lack writes
// only if the current one has lost them too or does not answer, as after a failover.
func (s *Store) checkReaches(ctx context.Context, hosts *hostList) error {
	committed := s.lastCommit()
	row, err := s.readRowAt(ctx, hosts)
	switch {
	case err != nil:
		return err
	case row.holder != committed.holder:
		return errOtherDatabase
	case row.includes(committed), s.hasCommitNowhere(ctx, committed):
		return nil
	}
	return errOldCopy
}

// readRowAt reads the store's row on a connection of its own.
func (s *Store) readRowAt(ctx context.Context, hosts *hostList) (storeRow, error) {
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	db := sql.OpenDB(connectorOf(hosts))
	defer db.Close()
	if err := db.PingContext(ctx); err != nil {
		return storeRow{}, err
	}
	row, err := s.readRow(ctx, db)
	if err != nil {
		return storeRow{}, fmt.Errorf("%w: %w", err, errOtherDatabase)
	}
	return row, nil
}

// hasCommitNowhere reports whether the current connection string cannot deliver a commit.
func (s *Store) hasCommitNowhere(ctx context.Context, committed *storeRow) bool {
	short, cancel := s.bounded(ctx)
	defer cancel()
	row, err := s.readRow(short, s.db)
	if err != nil { // that connection may have been an idle one that was broken
		row, err = s.readRow(short, s.db)
	}
	return ctx.Err() == nil && (err != nil || !row.includes(committed))
}

// switchTo makes the next connections go to other hosts, and the next write replace the writer's. It checks them again
// while nothing is written, because they may lead to a copy that was complete only until a moment ago.
func (s *Store) switchTo(next *hostList) {
	defer s.acquire()()
	if err := s.checkReaches(context.Background(), next); errors.Is(err, errOldCopy) {
		s.config.Log.Error("The store keeps its old connection string", "error", err)
		return
	}
	s.hosts.Store(next)
	s.unsure = true
	s.closeIdle()
}
