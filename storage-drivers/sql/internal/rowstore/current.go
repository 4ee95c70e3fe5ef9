package rowstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/storage"
)

// A reader's connection may lead to a standby that lags, and behind a proxy each of its statements may. So a reading
// statement has a guard, with which it returns no rows unless its own snapshot has the store's last commit. That costs
// no round trip. Only an empty result is ambiguous. A second statement confirms it, or else it is read again in a
// transaction that checks the store's row.

var errLagging = errors.New("the database that answered lacks the store's last commit: it may be a standby that lags")

// guard is storeRow.includes in SQL, without its parameters.
const guard = " WHERE EXISTS (SELECT 1 FROM %sstore WHERE (epoch, batch_epoch, batch) >= (%s, %s, %s)" +
	" AND (epoch > %s OR holder = %s)) AND "

// includes reports whether a database with this row has all transactions of one with the other.
func (r *storeRow) includes(other *storeRow) bool {
	return r.epoch > other.epoch || other.notAfter(r)
}

// lastCommit returns the store's row as of its last transaction.
func (s *Store) lastCommit() *storeRow {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return new(s.committed)
}

func (s *Store) setLastCommit(row storeRow) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.committed = row
}

// guarded adds the guard to a statement that has one WHERE clause.
func (s *Store) guarded(text string, args []any) (string, []any) {
	row := s.lastCommit()
	values := []any{int64(row.epoch), int64(row.applied.epoch), int64(row.applied.number), int64(row.epoch), row.holder}
	before, after, _ := strings.Cut(text, " WHERE ")
	at := strings.Count(before, "?")
	names := []any{s.config.Prefix, "?", "?", "?", "?", "?"}
	if s.tables.Numbered {
		at = len(args)
		for i := 1; i < len(names); i++ {
			names[i] = fmt.Sprintf("$%d", at+i)
		}
	}
	return before + fmt.Sprintf(guard, names...) + after, slices.Concat(args[:at], values, args[at:])
}

// currentRows is a result from a database that has the store's last commit.
type currentRows struct {
	*sql.Rows
	peeked  bool   // Rows is at the first row already
	release func() // called after Rows is closed; may be nil
}

func (r *currentRows) Next() bool {
	peeked := r.peeked
	r.peeked = false
	return peeked || r.Rows.Next()
}

func (r *currentRows) Close() error {
	err := r.Rows.Close()
	if r.release != nil {
		r.release()
	}
	return err
}

// query runs a reader's statement, which has one WHERE clause and no aggregate.
func (s *Store) query(ctx context.Context, text string, args ...any) (*currentRows, error) {
	if s.snapshot != nil {
		return s.snapshot.query(ctx, text, args...)
	}
	if s.tables.Embedded {
		rows, err := s.reads.query(ctx, text, args...)
		return &currentRows{Rows: rows}, err
	}
	guardedText, guardedArgs := s.guarded(text, args)
	rows, err := s.reads.query(ctx, guardedText, guardedArgs...)
	if err != nil {
		return nil, err
	}
	if rows.Next() {
		return &currentRows{Rows: rows, peeked: true}, nil
	}
	if err := errors.Join(rows.Err(), rows.Close()); err != nil {
		return nil, err
	}
	isEmpty, err := s.confirmEmpty(ctx, text, args)
	if err != nil {
		return nil, err
	}
	if isEmpty {
		return &currentRows{Rows: rows}, nil
	}
	return s.queryInTransaction(ctx, text, args...)
}

// confirmEmpty reports whether a statement has no rows in a database that has the store's last commit.
func (s *Store) confirmEmpty(ctx context.Context, text string, args []any) (isEmpty bool, err error) {
	text, args = s.guarded("SELECT 1 FROM "+s.config.Prefix+"store WHERE NOT EXISTS ("+text+")", args)
	err = s.reads.first(ctx, text, args, new(int))
	if errors.Is(err, sql.ErrNoRows) {
		return false, nil
	}
	return err == nil, err
}

// queryInTransaction is query for any statement.
func (s *Store) queryInTransaction(ctx context.Context, text string, args ...any) (*currentRows, error) {
	if s.snapshot != nil {
		return s.snapshot.query(ctx, text, args...)
	}
	tx, err := s.beginRead(ctx)
	if errors.Is(err, errLagging) {
		tx, err = s.beginRead(ctx) // on a new connection
	}
	if err != nil {
		return nil, err
	}
	end := func() { s.endRead(ctx, tx) }
	rows, err := tx.QueryContext(ctx, text, args...)
	if err != nil {
		end()
		return nil, err
	}
	return &currentRows{Rows: rows, release: end}, nil
}

var readTransaction = &sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true}

// acquireView returns a transaction in which several statements see one moment, and have the store's last commit.
func (s *Store) acquireView(ctx context.Context) (tx *sql.Tx, release func(), err error) {
	if s.snapshot != nil {
		s.snapshot.mu.Lock()
		return s.snapshot.tx, s.snapshot.mu.Unlock, nil
	}
	tx, err = s.beginRead(ctx)
	return tx, func() { s.endRead(ctx, tx) }, err
}

// beginRead begins a transaction whose snapshot has the store's last commit.
func (s *Store) beginRead(ctx context.Context) (*sql.Tx, error) {
	committed := s.lastCommit()
	tx, err := s.db.BeginTx(ctx, readTransaction)
	if err != nil || s.tables.Embedded {
		return tx, err
	}
	short, cancel := s.bounded(ctx)
	defer cancel()
	row, err := s.readRow(short, tx)
	if err == nil && row.includes(committed) {
		return tx, nil
	}
	s.endRead(ctx, tx)
	if err != nil {
		return nil, err
	}
	s.closeIdle()
	return nil, errLagging
}

// endRead ends a transaction of beginRead. It waits for a database server only until ctx ends, because MySQL's client
// cannot interrupt a rollback.
func (s *Store) endRead(ctx context.Context, tx *sql.Tx) {
	if s.tables.Embedded {
		_ = tx.Rollback() // nothing was written
		return
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = tx.Rollback()
	}()
	select {
	case <-ended:
	case <-ctx.Done():
	}
}

// closeIdle closes the connections that are not in use. The next one asks all listed hosts again.
func (s *Store) closeIdle() {
	if s.hosts != nil {
		s.hosts.Load().chosen.Store(nil)
	}
	s.db.SetMaxIdleConns(0)
	s.db.SetMaxIdleConns(s.maxConnections())
}

// loadUnwritable is load for a database that takes no writes. If it lags, it is a standby, and the primary still has
// the rest.
func (s *Store) loadUnwritable(ctx context.Context, w *writer) (storage.Opening, error) {
	row, err := s.readRow(ctx, w.conn)
	if err != nil {
		return storage.Opening{}, err
	}
	if !s.tables.Embedded && !row.includes(s.lastCommit()) {
		return storage.Opening{}, errLagging
	}
	opening, err := s.load(ctx, &w.statements)
	if err == nil {
		s.setLastCommit(row)
	}
	return opening, err
}
