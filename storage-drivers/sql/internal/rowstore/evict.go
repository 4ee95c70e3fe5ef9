package rowstore

import (
	"context"
	"database/sql"
	"sync"
	"time"
)

// EvictAfter is how long a takeover waits for the previous holder's transaction before ending it.
const EvictAfter = time.Second

// lockRow locks the store's row until the end of the transaction. A holder that is frozen or cut off would keep the
// lock for as long as its connection lasts, so its session is ended. That only rolls back what was never reported done.
func (s *Store) lockRow(ctx context.Context, conn *sql.Conn) (sql.Result, error) {
	if s.tables.Evict != nil {
		waiting, stop := context.WithCancel(ctx)
		first := s.inherited == nil
		var evicting sync.WaitGroup
		evicting.Go(func() { s.evictWhileWaiting(waiting, first) })
		defer evicting.Wait()
		defer stop()
	}
	return conn.ExecContext(ctx, s.tables.sql("UPDATE {store} SET epoch = epoch"))
}

// evictWhileWaiting tries once a second until ctx ends. Only the first opening takes the store from another holder. A
// later one may end a lost connection of its own.
func (s *Store) evictWhileWaiting(ctx context.Context, first bool) {
	ticker := time.NewTicker(EvictAfter)
	defer ticker.Stop()
	for warned := false; ; {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		var holder string
		err := s.db.QueryRowContext(ctx, s.tables.sql("SELECT holder FROM {store}")).Scan(&holder)
		ended := false
		if err == nil && (first || holder == s.holder) {
			ended, err = s.tables.Evict(ctx, s.db, s.tables.sql("{store}"), holder)
		}
		switch {
		case ended:
			s.config.Log.Warn("Ended a database session that kept the store locked", "holder", holder)
		case err != nil && ctx.Err() == nil && !warned:
			warned = true
			s.config.Log.Warn("Cannot end the database session that keeps the store locked; waiting for it",
				"holder", holder, "error", err)
		}
	}
}

// label marks the writer's connection. If that fails, a takeover only takes longer.
func (s *Store) label(ctx context.Context, conn *sql.Conn) {
	if s.tables.Label == nil {
		return
	}
	if err := s.tables.Label(ctx, conn, s.holder); err != nil {
		s.config.Log.Warn("Cannot label the database connection; a takeover will not be able to end it", "error", err)
	}
}
