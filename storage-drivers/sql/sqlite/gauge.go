package sqlite

import (
	"context"
	"database/sql"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/diskspace"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	pageSize = 4096
	// amplification is the disk space that a submitted byte can take. A row can leave half of its page empty, and that
	// page goes to both the write-ahead log and the database.
	amplification = 4
	// minReserve holds the pages that one transaction of removals writes to the log, and a checkpoint.
	minReserve = 40 << 20
	// freePagesTimeout limits the gauge's wait for a connection.
	freePagesTimeout = 100 * time.Millisecond
)

// journalSizeFor returns the size at which the write-ahead log restarts. It is lower on a small disk, where the
// reserve must hold a checkpoint of the whole log.
func journalSizeFor(file string) int64 {
	capacity, free := diskspace.Of(file)
	if capacity == 0 {
		return journalSize
	}
	return min(journalSize, max((free+diskspace.Size(file, file+"-wal"))/32, 256<<10))
}

// gaugedStore is a store that counts the bytes of its pending batches.
type gaugedStore struct {
	storage.Store
	db       *sql.DB
	pending  atomic.Int64
	reusable atomic.Int64 // the last result of freePageBytes
}

// Submit implements storage.Store.
func (s *gaugedStore) Submit(batch *storage.Batch, done func(error)) error {
	size := int64(batch.Size())
	s.pending.Add(size)
	err := s.Store.Submit(batch, func(err error) {
		s.pending.Add(-size)
		done(err)
	})
	if err != nil {
		s.pending.Add(-size)
	}
	return err
}

// gauge returns nil if the free space is unknown.
func (s *gaugedStore) gauge(file string, space storage.Space, log *slog.Logger) storage.Gauge {
	g := &diskspace.Gauge{
		Paths: []string{file, file + "-wal"}, Log: log, MinReserve: minReserve, Reusable: s.freePageBytes,
		Pending: func() int64 { return amplification * (s.pending.Load() + space.Backlog()) },
	}
	if !g.Works() {
		return nil
	}
	return g.Crowded
}

// freePageBytes returns the size of the database's free pages, or the last known one.
func (s *gaugedStore) freePageBytes() int64 {
	ctx, cancel := context.WithTimeout(context.Background(), freePagesTimeout)
	defer cancel()
	var pages int64
	err := s.db.QueryRowContext(ctx, "PRAGMA freelist_count").Scan(&pages)
	if err == nil {
		s.reusable.Store(pages * pageSize)
	}
	return s.reusable.Load()
}
