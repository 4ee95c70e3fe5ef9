package rowstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
)

// storeRow is the single row of the table "store".
type storeRow struct {
	epoch   uint64
	applied position
	holder  string
}

var (
	errBehind  = errors.New("the database lacks transactions that it had committed")
	errEmptied = errors.New("the tables of the store are gone: this may be another database")
)

func (s *Store) readRow(ctx context.Context, from source) (row storeRow, err error) {
	err = from.QueryRowContext(ctx, s.texts.storeRow).
		Scan(&row.epoch, &row.applied.epoch, &row.applied.number, &row.holder)
	return row, err
}

// ownRow reads the store's row. It fails with ErrFenced, from then on, if another server has opened the store.
func (s *Store) ownRow(ctx context.Context, from source) (storeRow, error) {
	row, err := s.readRow(ctx, from)
	switch {
	case err != nil:
		return row, err
	case s.inherited == nil:
		inherited := row
		s.inherited = &inherited
	case row.holder == s.holder:
	case row.notAfter(s.inherited): // opened for reading only, or the takeover was lost in a failover
	case row.holder == "":
		return row, errEmptied
	default:
		s.fenced = fmt.Errorf("%w: %s", storage.ErrFenced, holderName(row.holder))
		return row, s.fenced
	}
	return row, nil
}

// notAfter reports whether r is the other row or an earlier state of the same holder.
func (r *storeRow) notAfter(other *storeRow) bool {
	a, b := r.applied, other.applied
	return r.holder == other.holder && r.epoch <= other.epoch &&
		(a.epoch < b.epoch || a.epoch == b.epoch && a.number <= b.number)
}

// compare orders two rows by how far their databases have come.
func (r *storeRow) compare(other *storeRow) int {
	return cmp.Or(cmp.Compare(r.epoch, other.epoch),
		cmp.Compare(r.applied.epoch, other.applied.epoch), cmp.Compare(r.applied.number, other.applied.number))
}

// begin starts a new epoch. Its first statement waits for a running transaction of the previous holder, so later reads
// are final.
func (s *Store) begin(ctx context.Context, w *writer, vacant vacancy) (storage.Opening, error) {
	conn := w.conn
	result, err := s.lockRow(ctx, conn)
	if err != nil {
		return storage.Opening{}, err
	}
	if n, err := result.RowsAffected(); err != nil || n != 1 {
		return storage.Opening{}, fmt.Errorf("table %sstore has %d rows instead of one (%v)", s.config.Prefix, n, err)
	}
	if err := s.acceptVacancy(ctx, conn, vacant); err != nil {
		return storage.Opening{}, err
	}
	opening, err := s.load(ctx, &w.statements)
	if err != nil {
		return storage.Opening{}, err
	}
	s.epoch++
	opening.Epoch = s.epoch
	_, err = conn.ExecContext(ctx, s.tables.sql("UPDATE {store} SET epoch = ?, holder = ?"), int64(s.epoch), s.holder)
	return opening, err
}

// fence raises the batch number, and locks the row until the end of the transaction. It fails unless the row is as
// this store left it: behind a connection pooler, a failover does not even break the connection.
func (g *group) fence(ctx context.Context, last position) error {
	s := g.store
	g.applied = last
	args := []any{
		int64(last.epoch), int64(last.number),
		int64(s.epoch), s.holder, int64(s.applied.epoch), int64(s.applied.number),
	}
	if q := g.writer.queue; q != nil {
		q.add(Statement{Text: q.RequireRow(s.texts.fence), Args: args})
		return nil
	}
	n, err := g.writer.run(ctx, s.texts.fence, args...)
	if err == nil && n == 0 {
		return s.fenceError(ctx, g.writer.conn)
	}
	return err
}

// fenceError finds out why the fence has matched no row.
func (s *Store) fenceError(ctx context.Context, conn *sql.Conn) error {
	if _, err := s.ownRow(ctx, conn); err != nil {
		return err
	}
	return errBehind
}
