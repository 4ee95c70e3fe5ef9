package rowstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"sync"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/readonly"
)

// snapshot is the transaction in which a store on a database server is read, if it was opened only for reading. It sees
// the store at one moment while the owner goes on writing. It takes no lock that a writer waits for, and needs no
// privilege but SELECT.
type snapshot struct {
	mu sync.Mutex // held from a statement until its rows are closed
	tx *sql.Tx

	version int // of the schema, which is not migrated
	opening storage.Opening
	setup   SnapshotSetup
}

// SnapshotSetup is the result of [Dialect.PrepareSnapshot].
type SnapshotSetup struct {
	// FirstStatement runs at the start of the snapshot's transaction; may be empty.
	FirstStatement string
	// Explain adds a remedy to an error in that transaction; may be nil.
	Explain func(error) error
}

// openSnapshot is Reopen for such a store.
func (s *Store) openSnapshot(ctx context.Context) (storage.Opening, error) {
	short, cancel := s.bounded(ctx)
	defer cancel()
	w, err := s.connect(short)
	if err != nil {
		return storage.Opening{}, s.mapError("connecting", err)
	}
	s.writer, s.halted = w, true
	begin := s.beginSnapshot
	if readonly.ProbeRequested(ctx) {
		begin = s.beginProbe
	}
	opening, err := begin(short, w.conn)
	if err == nil {
		err = s.discountHidden(ctx, s.snapshot.statements(), &opening.Previous)
	}
	if err != nil {
		s.closeSnapshot()
		return storage.Opening{}, s.mapError("opening the store", err)
	}
	s.snapshot.opening = opening
	return opening, nil
}

// beginProbe is beginSnapshot in one round trip, for a caller that reads only documents. The store appears to have no
// logs.
func (s *Store) beginProbe(ctx context.Context, conn *sql.Conn) (storage.Opening, error) {
	tx, err := conn.BeginTx(context.WithoutCancel(ctx), readTransaction)
	if err != nil {
		return storage.Opening{}, err
	}
	s.snapshot = &snapshot{tx: tx, version: len(s.tables.Migrations)}
	return storage.Opening{Unwritable: readonly.ErrRequested}, nil
}

func (s *Store) beginSnapshot(ctx context.Context, conn *sql.Conn) (storage.Opening, error) {
	class, err := s.tables.Prepare(ctx, conn)
	if err != nil {
		return storage.Opening{}, err
	}
	version, err := s.tables.readVersion(ctx, conn)
	if err == nil && version == 0 || err != nil && s.tables.Fault(err) == NoTable {
		err = storage.ErrNoStore
	}
	if errors.Is(err, storage.ErrNoStore) && !storage.ExistingRequired(ctx) { // a restore looks into a new store
		version = len(s.tables.Migrations)
		err = s.tables.migrate(ctx, conn)
	}
	if err := cmp.Or(err, s.tables.checkVersion(version)); err != nil {
		return storage.Opening{}, err
	}
	setup, err := s.tables.PrepareSnapshot(ctx, conn)
	if err != nil {
		return storage.Opening{}, err
	}
	// The end of this context would roll the transaction back.
	tx, err := conn.BeginTx(context.WithoutCancel(ctx), readTransaction)
	if err != nil {
		return storage.Opening{}, err
	}
	s.snapshot = &snapshot{tx: tx, version: version, setup: setup}
	if setup.FirstStatement != "" {
		if _, err := tx.ExecContext(ctx, setup.FirstStatement); err != nil {
			return storage.Opening{}, err
		}
	}
	s.outdated = version < removalsVersion
	opening, err := s.load(ctx, s.snapshot.statements())
	opening.Class = class
	opening.Unwritable = readonly.ErrRequested
	return opening, err
}

func (n *snapshot) statements() *statements { return &statements{source: n.tx, unprepared: true} }

// query runs a statement after those of other readers.
func (n *snapshot) query(ctx context.Context, text string, args ...any) (*currentRows, error) {
	n.mu.Lock()
	rows, err := n.tx.QueryContext(ctx, text, args...)
	if err != nil {
		n.mu.Unlock()
		return nil, err
	}
	return &currentRows{Rows: rows, release: sync.OnceFunc(n.mu.Unlock)}, nil
}

// closeSnapshot ends the transaction, if it has begun, and its connection.
func (s *Store) closeSnapshot() {
	if s.snapshot != nil {
		_ = s.snapshot.tx.Rollback() // nothing was written
	}
	s.writer.discard()
	s.writer = nil
}
