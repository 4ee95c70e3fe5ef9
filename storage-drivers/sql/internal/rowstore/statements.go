package rowstore

import (
	"context"
	"database/sql"
	"sync"
)

// source is a connection, or a pool of them.
type source interface {
	PrepareContext(ctx context.Context, query string) (*sql.Stmt, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// statements are prepared when they are first used, and kept. They are safe for concurrent use if
// the source is.
type statements struct {
	source
	unprepared bool // see Dialect.Unprepared
	mu         sync.RWMutex
	prepared   map[string]*sql.Stmt // guarded by mu
}

// get returns a prepared statement.
func (s *statements) get(ctx context.Context, text string) (*sql.Stmt, error) {
	s.mu.RLock()
	statement := s.prepared[text]
	s.mu.RUnlock()
	if statement != nil {
		return statement, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	statement = s.prepared[text]
	if statement != nil {
		return statement, nil
	}
	statement, err := s.PrepareContext(ctx, text)
	if err != nil {
		return nil, err
	}
	if s.prepared == nil {
		s.prepared = make(map[string]*sql.Stmt)
	}
	s.prepared[text] = statement
	return statement, nil
}

// query runs a statement that returns rows.
func (s *statements) query(ctx context.Context, text string, args ...any) (*sql.Rows, error) {
	if s.unprepared {
		return s.QueryContext(ctx, text, args...)
	}
	statement, err := s.get(ctx, text)
	if err != nil {
		return nil, err
	}
	return statement.QueryContext(ctx, args...)
}

// first scans the first row of a result; sql.ErrNoRows if there is none.
func (s *statements) first(ctx context.Context, text string, args []any, into ...any) error {
	if s.unprepared {
		return s.QueryRowContext(ctx, text, args...).Scan(into...)
	}
	statement, err := s.get(ctx, text)
	if err != nil {
		return err
	}
	return statement.QueryRowContext(ctx, args...).Scan(into...)
}

func (s *statements) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, statement := range s.prepared {
		_ = statement.Close() // the connection is closed too
	}
	s.prepared = nil
}
