package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

const (
	// incremental is the value of the pragma auto_vacuum that allows releasing free pages in steps.
	incremental = 2
	// vacuumPages is the number of pages released per transaction.
	vacuumPages = 512
	// keptPages stay free, besides a share of the database.
	keptPages = 256
	// convertPages is the largest database, in used pages, that is rebuilt. A rebuild blocks all writers.
	convertPages = 4096
)

// convert rebuilds the database for incremental vacuum.
func convert(ctx context.Context, conn *sql.Conn) error {
	_, err := conn.ExecContext(ctx, fmt.Sprintf("PRAGMA auto_vacuum = %d; VACUUM", incremental))
	return err
}

// prepareEmpty converts a database that has no tables yet.
func prepareEmpty(ctx context.Context, conn *sql.Conn) {
	var pages int
	if conn.QueryRowContext(ctx, "PRAGMA page_count").Scan(&pages) == nil && pages <= 1 {
		_ = convert(ctx, conn) // making the tables reports what is wrong
	}
}

// shrinker returns the free pages of a database and its write-ahead log to the file system.
type shrinker struct {
	vacuuming bool // continues until no page is free
}

// shrink is the dialect's Shrink. A database that is being written keeps more free pages, as it will use them again.
func (s *shrinker) shrink(ctx context.Context, conn *sql.Conn, quiet bool) (more bool, err error) {
	var pages, free, mode int
	for pragma, into := range map[string]*int{"page_count": &pages, "freelist_count": &free, "auto_vacuum": &mode} {
		if err := conn.QueryRowContext(ctx, "PRAGMA "+pragma).Scan(into); err != nil {
			return false, err
		}
	}
	kept := keptPages + pages/4
	if quiet {
		kept = keptPages + pages/16
	}
	switch {
	case mode == incremental && free > 0 && (s.vacuuming || free > kept):
		s.vacuuming = true
		return true, vacuum(ctx, conn)
	case mode != incremental && free > keptPages+pages/2 && pages-free <= convertPages: // made by an earlier release
		s.vacuuming = true
		return true, convert(ctx, conn)
	case !s.vacuuming && !quiet:
		return false, nil
	}
	s.vacuuming = false
	if !quiet {
		return false, checkpoint(ctx, conn) // this shortens the file
	}
	return false, truncateLog(ctx, conn)
}

// vacuum moves the last pages of the file into free ones. SQLite frees one for each row that is asked for.
func vacuum(ctx context.Context, conn *sql.Conn) error {
	rows, err := conn.QueryContext(ctx, fmt.Sprintf("PRAGMA incremental_vacuum(%d)", vacuumPages))
	if err != nil {
		return err
	}
	for rows.Next() {
	}
	return errors.Join(rows.Err(), rows.Close())
}

// truncateLog copies the write-ahead log into the database and empties it. It does not wait for readers, as all batches
// would wait with it: the log stays as it is then, and the error is rowstore.ErrReaders.
func truncateLog(ctx context.Context, conn *sql.Conn) error {
	if _, err := conn.ExecContext(ctx, "PRAGMA busy_timeout = 0"); err != nil {
		return err
	}
	var busy, frames, copied int
	err := conn.QueryRowContext(ctx, "PRAGMA wal_checkpoint(TRUNCATE)").Scan(&busy, &frames, &copied)
	if err == nil && busy != 0 {
		err = rowstore.ErrReaders
	}
	_, restoring := conn.ExecContext(ctx, fmt.Sprintf("PRAGMA busy_timeout = %d", busyTimeout.Milliseconds()))
	return errors.Join(err, restoring)
}
