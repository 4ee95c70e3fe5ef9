package rowstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"slices"
)

// writer is the connection that all batches go through. One goroutine at a time uses it.
type writer struct {
	conn       *sql.Conn
	statements                                   // those that return rows
	changes    map[string]driver.StmtExecContext // those that change them
	args       []driver.NamedValue               // of the statement under way
	queue      *queue                            // nil outside a pipelined transaction
}

func newWriter(conn *sql.Conn, unprepared bool) *writer {
	return &writer{
		conn: conn, source: conn, unprepared: unprepared,
		changes: make(map[string]driver.StmtExecContext),
	}
}

// exec runs or queues a statement that changes rows. The contents of its arguments must last until the commit.
func (w *writer) exec(ctx context.Context, text string, args ...any) error {
	if w.queue != nil {
		queued, err := w.queue.offer(ctx, Statement{Text: text, Args: args})
		if queued || err != nil {
			return err
		}
	}
	_, err := w.run(ctx, text, args...)
	return err
}

// first is statements.first, in one round trip with what is queued.
func (w *writer) first(ctx context.Context, text string, args []any, into ...any) error {
	if w.queue == nil {
		return w.statements.first(ctx, text, args, into...)
	}
	w.queue.add(Statement{Text: text, Args: args, Into: into})
	return w.queue.send(ctx)
}

// request is first for a statement that always returns a row. into is valid after await, so that many requests can
// share a round trip.
func (w *writer) request(ctx context.Context, text string, args []any, into ...any) error {
	if w.queue != nil {
		queued, err := w.queue.offer(ctx, Statement{Text: text, Args: args, Into: into})
		if queued || err != nil {
			return err
		}
	}
	return w.first(ctx, text, args, into...)
}

// await waits for the rows of all requests.
func (w *writer) await(ctx context.Context) error {
	isRequest := func(s Statement) bool { return len(s.Into) > 0 }
	if w.queue == nil || !slices.ContainsFunc(w.queue.statements, isRequest) {
		return nil
	}
	return w.queue.send(ctx)
}

// run runs a statement that changes rows, and returns their number. It calls the database's driver directly, because
// database/sql converts and copies each argument, which is a quarter of the cost of an insert in SQLite. So arguments
// must be int64, string or []byte, which every driver accepts, or an array that the dialect has asked for.
func (w *writer) run(ctx context.Context, text string, args ...any) (int64, error) {
	w.args = w.args[:0]
	for i, arg := range args {
		w.args = append(w.args, driver.NamedValue{Ordinal: i + 1, Value: arg})
	}
	var result driver.Result
	err := w.conn.Raw(func(conn any) (err error) {
		if w.unprepared {
			result, err = conn.(driver.ExecerContext).ExecContext(ctx, text, w.args)
			return err
		}
		statement, err := w.change(ctx, conn, text)
		if err != nil {
			return err
		}
		result, err = statement.ExecContext(ctx, w.args)
		return err
	})
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

// change returns a prepared statement of the driver's connection.
func (w *writer) change(ctx context.Context, conn any, text string) (driver.StmtExecContext, error) {
	if statement := w.changes[text]; statement != nil {
		return statement, nil
	}
	prepared, err := conn.(driver.ConnPrepareContext).PrepareContext(ctx, text)
	if err != nil {
		return nil, err
	}
	statement := prepared.(driver.StmtExecContext)
	w.changes[text] = statement
	return statement, nil
}

// close returns the connection to the pool.
func (w *writer) close() {
	w.forget()
	_ = w.conn.Close() // everything is committed
}

// discard closes the connection, whatever its state. w may be nil.
func (w *writer) discard() {
	if w == nil {
		return
	}
	w.forget()
	_ = w.conn.Raw(func(any) error { return driver.ErrBadConn })
	_ = w.conn.Close()
}

// forget closes all statements.
func (w *writer) forget() {
	w.statements.close()
	_ = w.conn.Raw(func(any) error {
		for _, statement := range w.changes {
			_ = statement.(driver.Stmt).Close() // the connection is closed too
		}
		return nil
	})
	w.changes = nil
}
