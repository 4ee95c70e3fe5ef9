//go:build unix

package sql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"modernc.org/sqlite"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/wait"
)

// These are fixed by SQLite's file format and its locking protocol.
const (
	readVersionOffset = 19
	walReadVersion    = 2
	sharedLockStart   = 1<<30 + 2
	sharedLockLength  = 510
)

const (
	busyPause   = 2 * time.Millisecond
	busyRetries = 500
)

var errBusy = errors.New("the SQLite file is not ready")

// turns holds a channel for each path. Closing any descriptor of a file ends all of the process's locks on it, so only
// one login at a time reads another user's file.
var turns sync.Map

// readSQLite calls read, perhaps repeatedly, with a connection to the file of db.
func readSQLite(ctx context.Context, db *sql.DB, file string, read func(querier) error) error {
	info, err := os.Stat(file)
	if err != nil {
		return outage.Unreachable(err)
	}
	if status, ok := info.Sys().(*syscall.Stat_t); ok && int(status.Uid) == os.Geteuid() {
		return read(db)
	}
	return readForeign(ctx, db, file, read)
}

// readForeign reads the file of another user, and creates no file beside it.
func readForeign(ctx context.Context, db *sql.DB, file string, read func(querier) error) error {
	file, err := filepath.EvalSymlinks(file)
	if err != nil {
		return err
	}
	stored, _ := turns.LoadOrStore(file, make(chan struct{}, 1))
	turn := stored.(chan struct{})
	if err := wait.Take(ctx, turn); err != nil {
		return fmt.Errorf("waiting for the SQLite file: %w", err)
	}
	defer func() { <-turn }()
	for range busyRetries {
		err = readLocked(ctx, db, file, read)
		if !isTransient(err) || ctx.Err() != nil {
			break
		}
		time.Sleep(busyPause)
	}
	return err
}

// isTransient reports whether a read has failed because the application was just opening or closing the database.
func isTransient(err error) bool {
	const readOnlyRecovery, readOnlyCannotInit = 264, 1288
	if failure, ok := errors.AsType[*sqlite.Error](err); ok {
		return failure.Code() == readOnlyRecovery || failure.Code() == readOnlyCannotInit
	}
	return errors.Is(err, errBusy)
}

// readLocked holds SQLite's shared lock on a file in WAL mode, under which nobody removes the -wal and -shm files.
func readLocked(ctx context.Context, db *sql.DB, file string, read func(querier) error) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	var version [1]byte
	if _, err := f.ReadAt(version[:], readVersionOffset); err != nil {
		return fmt.Errorf("reading the header of the SQLite file: %w", err)
	}
	if version[0] != walReadVersion {
		return readConnection(ctx, db, read)
	}
	lock := syscall.Flock_t{Type: syscall.F_RDLCK, Start: sharedLockStart, Len: sharedLockLength}
	if err := syscall.FcntlFlock(f.Fd(), syscall.F_SETLK, &lock); err != nil {
		return fmt.Errorf("%w: locking it: %w", errBusy, err)
	}
	if hasWALFiles(file) {
		return readConnection(ctx, db, read)
	}
	if log, err := os.Stat(file + "-wal"); err == nil && log.Size() > 0 {
		return fmt.Errorf("%w: it has a -wal file but no -shm file, so its owner must open it once", errBusy)
	}
	return readIdle(ctx, file, read)
}

// readIdle reads a database that nobody has open, and that is therefore complete in its main file.
func readIdle(ctx context.Context, file string, read func(querier) error) error {
	connector, err := sqlite.NewConnector(sqliteURI(file) + "&immutable=1")
	if err != nil {
		return err
	}
	db := sql.OpenDB(connector)
	defer db.Close()
	return readConnection(ctx, db, func(conn querier) error {
		err := read(conn)
		if hasWALFiles(file) {
			return fmt.Errorf("%w: it was opened during the query", errBusy)
		}
		return err
	})
}

// readConnection keeps one connection, and with it the process's lock, exactly until read returns.
func readConnection(ctx context.Context, db *sql.DB, read func(querier) error) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	return read(conn)
}

func hasWALFiles(file string) bool {
	_, logErr := os.Stat(file + "-wal")
	_, indexErr := os.Stat(file + "-shm")
	return logErr == nil && indexErr == nil
}
