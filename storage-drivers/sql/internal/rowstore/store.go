package rowstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
	"github.com/trellismq/trellis/sdk/storage/flush"
	"github.com/trellismq/trellis/sdk/storage/readonly"
)

// Config holds the settings of a store.
type Config struct {
	Dialect *Dialect
	Prefix  string         // before the names of tables and views
	Limits  storage.Limits // as the driver describes them
	Budget  int            // bytes of batches in flight
	Readers int            // connections for reading; one more writes
	// Timeout of a transaction, and of making the tables. The store stops when it has passed.
	Timeout time.Duration
	// SyncEvery is the interval of automatic calls of Dialect.Sync; 0 for never.
	SyncEvery time.Duration
	Release   func()       // called when the store is closed, after the database; may be nil
	Log       *slog.Logger // may be nil
	// TakeOver lets a starting server take the store from one that still runs.
	TakeOver bool
}

// Store is an open store, without the order that [storage.Serial] gives it.
type Store struct {
	db      *sql.DB
	config  Config
	tables  tables
	texts   texts
	reads   statements
	claim   claim.Claim
	self    holder
	holder  string        // self as text, which this store writes into the row to own it
	closed  chan struct{} // closed by release
	kick    chan struct{} // to the background goroutine: there are tasks
	reading chan struct{} // see acquireReader
	commits atomic.Uint64 // transactions, ever
	stale   staleWriter
	silence silence

	lifetime  context.Context // ends the reads and the work in the background when the store is closed
	interrupt context.CancelFunc

	// These are set while the store is opened, and only on a database server.
	hosts    *connector
	watch    *watch        // nil without a claim
	snapshot *snapshot     // nil unless the store was opened only for reading
	timeline atomic.Uint64 // see Standing; also set by Reopen

	writing   chan struct{} // see acquire; guards what follows
	writer    *writer       // nil if there is none
	epoch     uint64        // of the opening
	applied   position
	synced    position  // the last position that Dialect.Sync or Dialect.Flush made durable
	fenced    error     // set once another server has taken the store over
	inherited *storeRow // the row as Open found it
	held      bool      // an epoch of this store has begun
	next      int64     // number for the next log or task
	tasks     bool      // the table "removals" may have rows
	erasing   bool      // Dialect.FinishErasure has work
	outdated  bool      // that table is missing, as the database could not be migrated
	halted    bool      // nothing is written before Reopen
	unsure    bool      // a transaction in the background has failed, or the dsn has changed; see resume

	mu        sync.RWMutex // guards what follows
	logs      map[storage.LogID]*logRow
	damage    map[storage.LogID]ranges
	committed storeRow // see lastCommit
	unhidden  uint64   // counts the times that a log has ceased to have hidden rows
}

// position identifies a batch.
type position struct{ epoch, number uint64 }

// Open opens the store in a database, creates missing tables, and starts an epoch. It takes ownership of db, even if it
// fails.
func Open(ctx context.Context, db *sql.DB, config Config) (storage.Store, storage.Opening, error) {
	serial, opening, err := newStore(ctx, config).open(ctx, db)
	if err != nil {
		return nil, storage.Opening{}, err
	}
	return serial, opening, nil
}

func newStore(ctx context.Context, config Config) *Store {
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	s := &Store{
		config: config, tables: tables{config.Prefix, config.Dialect}, damage: make(map[storage.LogID]ranges),
		closed: make(chan struct{}), kick: make(chan struct{}, 1), writing: make(chan struct{}, 1), next: 1,
	}
	s.lifetime, s.interrupt = context.WithCancel(context.Background())
	s.texts = s.tables.texts()
	s.reading = make(chan struct{}, config.Readers)
	if !s.tables.Embedded { // the lock of its file keeps others out
		s.claim = claim.From(ctx)
	}
	s.self = newHolder(s.claim)
	s.holder = s.self.String()
	return s
}

func (s *Store) open(ctx context.Context, db *sql.DB) (*storage.Serial, storage.Opening, error) {
	config := s.config
	s.db = db
	s.reads.source, s.reads.unprepared = db, config.Dialect.Unprepared
	db.SetMaxOpenConns(s.maxConnections())
	begin := s.Reopen
	if readonly.Requested(ctx) && !s.tables.Embedded {
		begin = s.openSnapshot
	}
	opening, err := begin(ctx)
	if err != nil {
		s.release()
		return nil, storage.Opening{}, err
	}
	if opening.Unwritable == nil {
		if err := s.updateViews(ctx); err != nil {
			config.Log.Warn("The views of the database could not be updated", "error", err)
		}
	}
	if s.self.answers && s.snapshot == nil {
		s.watch = startWatch(s)
	}
	go s.background()
	serial := storage.NewSerial(s, opening, config.Limits, config.Budget)
	if config.SyncEvery > 0 {
		go s.keepSyncing(serial)
	}
	return serial, opening, nil
}

// maxConnections counts the readers, the writer, and the watch, which needs its own only while all readers are busy.
func (s *Store) maxConnections() int {
	if s.self.answers {
		return s.config.Readers + 2
	}
	return s.config.Readers + 1
}

// keepSyncing syncs periodically until the store is closed. An error stops the store, which reports it.
func (s *Store) keepSyncing(serial *storage.Serial) {
	ticker := time.NewTicker(s.config.SyncEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			_ = serial.Sync(context.Background())
		case <-s.closed:
			return
		}
	}
}

// Reopen implements [storage.Applier]. It fails with ErrFenced if another server has opened the store since.
func (s *Store) Reopen(ctx context.Context) (storage.Opening, error) {
	defer s.acquire()()
	if s.fenced != nil {
		return storage.Opening{}, s.fenced
	}
	if s.snapshot != nil {
		return s.snapshot.opening, nil
	}
	s.halted, s.unsure = true, false
	short, cancel := context.WithTimeout(ctx, s.config.Timeout)
	defer cancel()
	w, err := s.connect(short)
	if err != nil {
		return storage.Opening{}, s.mapError("connecting", err)
	}
	opening, err := s.take(ctx, w)
	if err == nil {
		err = s.discountHidden(ctx, &w.statements, &opening.Previous)
	}
	if err != nil {
		w.discard()
		return storage.Opening{}, s.mapError("opening the store", err)
	}
	s.writer, s.halted = w, opening.Unwritable != nil
	s.wake()
	return opening, nil
}

// connect ends the writer's connection, and makes a new one.
func (s *Store) connect(ctx context.Context) (*writer, error) {
	s.writer.discard()
	s.writer = nil
	// An idle connection may lead to a server that is gone or has been reconfigured.
	s.closeIdle()
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	return newWriter(conn, s.tables.Unprepared), nil
}

// take starts an epoch. A read-only database is opened without one.
func (s *Store) take(ctx context.Context, w *writer) (storage.Opening, error) {
	short, cancel := context.WithTimeout(ctx, s.config.Timeout)
	defer cancel()
	class, err := s.tables.Prepare(short, w.conn)
	if err != nil {
		return storage.Opening{}, err
	}
	var opening storage.Opening
	err = s.tables.migrate(short, w.conn)
	s.outdated = err != nil
	if err == nil && readonly.Requested(ctx) {
		opening, err = s.loadUnwritable(short, w)
		opening.Class = class
		opening.Unwritable = readonly.ErrRequested
		return opening, err
	}
	var vacant vacancy
	if err == nil {
		vacant, err = s.awaitVacancy(ctx, w.conn)
	}
	short, cancel = context.WithTimeout(ctx, s.config.Timeout) // that wait does not count
	defer cancel()
	var timeline uint64
	if err == nil {
		timeline = s.readTimeline(short, w.conn)
		err = s.tables.within(short, w.conn, func() (err error) {
			opening, err = s.begin(short, w, vacant)
			return err
		})
	}
	if err == nil {
		s.held = true
		s.setLastCommit(storeRow{s.epoch, s.applied, s.holder})
		s.timeline.Store(timeline)
	}
	if fault := s.tables.Fault(err); err != nil && (fault == Full || fault == ReadOnly) {
		unwritable := s.mapError("opening the store", err)
		opening, err = s.loadUnwritable(short, w)
		if err == nil {
			opening.Unwritable = unwritable
		}
	}
	if err == nil {
		s.label(short, w.conn)
	}
	opening.Class = class
	return opening, err
}

// load reads what the store holds.
func (s *Store) load(ctx context.Context, from *statements) (storage.Opening, error) {
	row, err := s.ownRow(ctx, from.source)
	if err != nil {
		return storage.Opening{}, err
	}
	s.epoch, s.applied = max(s.epoch, row.epoch), row.applied // epochs rise even if the database went back
	if err := s.loadLogs(ctx, from); err != nil {
		return storage.Opening{}, err
	}
	state, err := s.state(ctx, from.source)
	return storage.Opening{Epoch: s.epoch, Previous: state, ReadAhead: true}, err
}

// state counts what the store holds, hidden rows included.
func (s *Store) state(ctx context.Context, from source) (storage.State, error) {
	state := storage.State{Epoch: s.applied.epoch, Number: s.applied.number, Logs: uint64(len(s.logs))}
	for _, log := range s.logs {
		state.Records += log.count
		state.Bytes += log.bytes
	}
	err := from.QueryRowContext(ctx, s.tables.sql("SELECT COUNT(*) FROM {documents}")).Scan(&state.Documents)
	return state, err
}

// discountHidden takes the hidden rows out of a state.
func (s *Store) discountHidden(ctx context.Context, from *statements, state *storage.State) error {
	for _, log := range s.logs {
		if len(log.hidden) == 0 {
			continue
		}
		count, bytes, err := s.visible(ctx, from, log)
		if err != nil {
			return err
		}
		state.Records, state.Bytes = state.Records-(log.count-count), state.Bytes-(log.bytes-bytes)
	}
	return nil
}

// Sync implements [storage.Applier].
func (s *Store) Sync(ctx context.Context) error {
	switch {
	case s.tables.Sync != nil:
		defer s.acquire()()
		return s.sync(ctx)
	case s.tables.Flush != nil && flush.Requested(ctx):
		defer s.acquire()()
		return s.flush(ctx)
	}
	return nil
}

func (s *Store) flush(ctx context.Context) error {
	if s.snapshot != nil || s.synced == s.applied {
		return nil
	}
	ctx, cancel := s.bounded(context.WithoutCancel(ctx)) // a cancelled statement would cost the connection
	defer cancel()
	if err := s.resume(ctx); err != nil || s.writer == nil {
		return s.mapError("reconnecting", err)
	}
	if err := s.tables.Flush(ctx, s.writer.conn, s.tables.sql("{store}")); err != nil {
		return s.mapError("flushing", err)
	}
	s.synced = s.applied
	return nil
}

func (s *Store) sync(ctx context.Context) error {
	if s.tables.Sync == nil || s.synced == s.applied {
		return nil
	}
	if err := s.resume(ctx); err != nil || s.writer == nil {
		return s.mapError("reconnecting", err)
	}
	if err := s.tables.Sync(ctx, s.writer.conn); err != nil {
		return s.mapError("syncing", err)
	}
	s.synced = s.applied
	return nil
}

// Close implements [storage.Applier].
func (s *Store) Close(ctx context.Context) (storage.State, error) {
	s.watch.stop()
	defer s.acquire()()
	defer s.release()
	if s.snapshot != nil {
		s.closeSnapshot()
		return s.snapshot.opening.Previous, nil
	}
	s.halted = true
	short, cancel := s.bounded(ctx)
	defer cancel()
	if err := s.resume(short); err != nil || s.writer == nil {
		return storage.State{}, errors.Join(errors.New("closing the store: the connection was lost before"), err)
	}
	syncErr := s.sync(short)
	state, err := s.state(short, s.writer.conn)
	if err == nil {
		err = s.discountHidden(ctx, &s.writer.statements, &state)
	}
	if err == nil {
		s.sayFarewell(ctx, s.writer.conn)
	}
	s.writer.close()
	s.writer = nil
	return state, s.mapError("closing the store", errors.Join(syncErr, err))
}

// bounded limits the wait for a database server, which may stop answering without closing the connection.
func (s *Store) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	if s.tables.Embedded {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, s.config.Timeout)
}

// release closes the database and all that the driver holds beside it.
func (s *Store) release() {
	close(s.closed)
	s.interrupt()
	// Closing a statement waits for its queries, which a server may never answer. Its statements end with their
	// connections.
	if s.tables.Embedded {
		s.reads.close()
	}
	_ = s.db.Close() // nothing is waiting to be written
	if s.config.Release != nil {
		s.config.Release()
	}
}

// mapError wraps a database error in the matching error of package storage.
func (s *Store) mapError(doing string, err error) error {
	switch {
	case err == nil:
		return nil
	case s.tables.Fault(err) == Full && !errors.Is(err, storage.ErrFull):
		return fmt.Errorf("%s: %w: %w", doing, storage.ErrFull, err)
	case s.tables.Fault(err) == Corrupt:
		return fmt.Errorf("%s: %w", doing, corruption(err))
	case s.snapshot != nil && s.snapshot.setup.Explain != nil:
		return fmt.Errorf("%s: %w", doing, s.snapshot.setup.Explain(err))
	default:
		return fmt.Errorf("%s: %w", doing, err)
	}
}
