package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/gofrs/flock"
	sqlite "modernc.org/sqlite"

	"github.com/trellismq/trellis/internal/base/abspath"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// Driver makes stores that are SQLite databases.
type Driver struct{}

// Describe returns the driver's name, options, capabilities and limits.
func (Driver) Describe() storage.Description {
	return storage.Description{
		Name:         "sqlite",
		Summary:      "a SQLite database in one file",
		Options:      table,
		Capabilities: storage.Persistent | storage.Exclusive | storage.Local | storage.Erases | storage.Relabels,
		Limits:       rowstore.Limits,
	}
}

// busyTimeout is how long a transaction waits for another program that writes to the file.
const busyTimeout = 5 * time.Second

// openingBytes is the space that the lock file holds while the store is closed. SQLite deletes the write-ahead log and
// its index then, and cannot even read the database until it has created them again.
const openingBytes = 64 << 10

// Open opens or makes the database. It fails with storage.ErrLocked while another broker has it open.
func (Driver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	file, err := abspath.Of(fileOption.Get(settings))
	if err != nil {
		return nil, storage.Opening{}, fmt.Errorf("sqlite: %w", err)
	}
	if _, err := os.Stat(file); errors.Is(err, os.ErrNotExist) && storage.ExistingRequired(ctx) {
		return nil, storage.Opening{}, fmt.Errorf("sqlite: %w in %s", storage.ErrNoStore, file)
	}
	lock := flock.New(file + ".lock")
	switch locked, err := lock.TryLock(); {
	case err != nil:
		return nil, storage.Opening{}, fmt.Errorf("sqlite: locking: %w", err)
	case !locked:
		return nil, storage.Opening{}, fmt.Errorf("sqlite: %w: %s is locked", storage.ErrLocked, lock.Path())
	}
	_ = os.Truncate(lock.Path(), 0) // see openingBytes
	makePrivate(file)
	always := rowstore.Sync.Get(settings) == rowstore.SyncAlways
	connector, err := sqlite.NewConnector(uri(file, always))
	if err != nil {
		return nil, storage.Opening{}, fmt.Errorf("sqlite: %w", errors.Join(err, lock.Close()))
	}
	config := rowstore.Configure(settings, dialect(file, always))
	config.Log = h.Log()
	config.Limits = rowstore.Limits
	config.Release = func() {
		_ = fill(lock.Path(), 0, openingBytes) // only a start on a full disk needs it
		_ = lock.Close()                       // the exit releases it in any case
	}
	if !always {
		config.SyncEvery = intervalOption.Get(settings)
	}
	db := sql.OpenDB(connector)
	store, opening, err := rowstore.Open(ctx, db, config)
	if err != nil {
		return nil, storage.Opening{}, fmt.Errorf("sqlite: %s: %w", file, err)
	}
	gauged := &gaugedStore{Store: store, db: db}
	opening.Gauge = gauged.gauge(file, storage.SpaceFrom(ctx), h.Log())
	if journal := journalSizeFor(file); journal < journalSize {
		opening.BatchBytes = int(journal / amplification)
	}
	return gauged, opening, nil
}

// makePrivate creates a missing database file with access only for its owner; SQLite would make it world-readable. The
// write-ahead log inherits the mode. SQLite reports any error later.
func makePrivate(file string) {
	if made, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); err == nil {
		_ = made.Close() // nothing was written
	}
}

// uri is the connection string for a file.
func uri(file string, always bool) string {
	synchronous := "NORMAL"
	if always {
		synchronous = "FULL"
	}
	journal := journalSizeFor(file)
	pragmas := url.Values{"_pragma": {
		"busy_timeout(" + strconv.FormatInt(busyTimeout.Milliseconds(), 10) + ")",
		"journal_mode(WAL)",
		"synchronous(" + synchronous + ")",
		// Needed on macOS, where fsync does not reach the disk. They have no effect elsewhere.
		"fullfsync(1)", "checkpoint_fullfsync(1)",
		// Checkpoint every 64 MiB instead of every 4, so that pages that every transaction changes are copied less
		// often.
		fmt.Sprintf("wal_autocheckpoint(%d)", 16000*journal/journalSize),
		fmt.Sprintf("journal_size_limit(%d)", journal),
		"trusted_schema(OFF)",
		"secure_delete(FAST)", // see erase.go
	}}
	path := filepath.ToSlash(file)
	if filepath.VolumeName(file) != "" {
		path = "/" + path
	}
	u := url.URL{Scheme: "file", Path: path, RawQuery: pragmas.Encode()}
	return u.String()
}
