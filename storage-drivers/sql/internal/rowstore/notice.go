package rowstore

import (
	"context"
	"database/sql"
)

// The notice is the only way from one process to another that passes every pooler. It is the row with version 0 in the
// table "migrations", which earlier releases ignore. The store's row cannot hold it, because any change there would
// fence such a release.

// notice is the text of that row, or "" if there is none.
type notice string

// question asks a holder whether it still runs. A holder that is serving answers by deleting it.
func question(h holder) notice { return notice("is " + h.token + " running?") }

// departure is the answer of a holder that is shutting down.
func departure(h holder) notice { return notice(h.token + " is shutting down") }

// farewell says that a holder has closed the store.
func farewell(h holder) notice { return notice(h.token + " has closed the store") }

// noticeTexts are the statements for the notice.
type noticeTexts struct{ read, put, delete string }

func (t *tables) noticeTexts() noticeTexts {
	const selectNotice = "COALESCE((SELECT name FROM {migrations} WHERE version = 0), '')"
	const insertNotice = "INSERT INTO {migrations} (version, name) VALUES (0, ?) "
	return noticeTexts{
		read:   t.sql("SELECT epoch, batch_epoch, batch, holder, " + selectNotice + " FROM {store}"),
		put:    t.sql(insertNotice + t.Upsert("version", []string{"name"})),
		delete: t.sql("DELETE FROM {migrations} WHERE version = 0 AND name = ?"),
	}
}

// readNotice reads the store's row and the notice at one moment.
func (s *Store) readNotice(ctx context.Context, conn *sql.Conn) (row storeRow, n notice, err error) {
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	err = conn.QueryRowContext(ctx, s.texts.notices.read).
		Scan(&row.epoch, &row.applied.epoch, &row.applied.number, &row.holder, &n)
	return row, n, err
}

func (s *Store) putNotice(ctx context.Context, conn *sql.Conn, n notice) error {
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	_, err := conn.ExecContext(ctx, s.texts.notices.put, string(n))
	return err
}
