package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	sqlite "modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"

	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

var prefillLog = fastpath.Enabled("sqlite-wal-prefill")

// dialect is SQLite's, for the database in a file.
func dialect(file string, always bool) *rowstore.Dialect {
	d := &rowstore.Dialect{
		Begin:      "BEGIN IMMEDIATE",
		Insert:     "INSERT OR FAIL", // the whole transaction is rolled back, so a statement needs no journal
		Embedded:   true,
		Upsert:     rowstore.OnConflict,
		Migrations: migrations,
		Views:      views,
		Size:       "length(subject) + length(header) + length(payload)", // "size" is stored after the payload
		Shrink:     new(shrinker).shrink,
		Prepare: func(ctx context.Context, conn *sql.Conn) (storage.Class, error) {
			prepareEmpty(ctx, conn)
			return durability(ctx, conn, always)
		},
		Fault:         fault,
		BeginErasure:  beginErasure,
		FinishErasure: finishErasure,
	}
	switch {
	case !always:
		d.Sync = checkpoint
	case prefillLog:
		d.Committing = (&prefill{path: file + "-wal", limit: journalSizeFor(file)}).keep
	}
	return d
}

// synchronousFull is the value of the pragma synchronous when every commit is synced.
const synchronousFull = 2

// durability verifies that the pragmas of the connection string took effect.
func durability(ctx context.Context, conn *sql.Conn, always bool) (storage.Class, error) {
	var mode string
	if err := conn.QueryRowContext(ctx, "PRAGMA journal_mode").Scan(&mode); err != nil {
		return 0, err
	}
	if !strings.EqualFold(mode, "wal") {
		return 0, fmt.Errorf("the database cannot use a write-ahead log here: its journal mode is %s", mode)
	}
	var synchronous int
	if err := conn.QueryRowContext(ctx, "PRAGMA synchronous").Scan(&synchronous); err != nil {
		return 0, err
	}
	switch {
	case synchronous >= synchronousFull:
		return storage.SurvivesPower, nil
	case always:
		return 0, fmt.Errorf("the database does not sync every commit: synchronous is %d", synchronous)
	default:
		return storage.SurvivesProcess, nil
	}
}

// checkpoint syncs the write-ahead log, and copies it into the database as far as readers allow.
func checkpoint(ctx context.Context, conn *sql.Conn) error {
	_, err := conn.ExecContext(ctx, "PRAGMA wal_checkpoint(PASSIVE)")
	return err
}

// fault classifies an error.
func fault(err error) rowstore.Fault {
	var e *sqlite.Error
	if !errors.As(err, &e) {
		return rowstore.Unknown
	}
	switch e.Code() & 0xff {
	case sqlite3.SQLITE_FULL:
		return rowstore.Full
	case sqlite3.SQLITE_READONLY, sqlite3.SQLITE_PERM:
		return rowstore.ReadOnly
	case sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB:
		return rowstore.Corrupt
	case sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED, sqlite3.SQLITE_CANTOPEN, sqlite3.SQLITE_IOERR,
		sqlite3.SQLITE_INTERRUPT:
		return rowstore.Unavailable
	default:
		return rowstore.Unknown
	}
}
