package rowstore

import (
	"context"
	"database/sql"
	"slices"
	"strings"
)

// Pipeline sends several statements to a database server in one round trip.
type Pipeline struct {
	// Send runs statements in order, and none takes effect after one that fails.
	Send func(ctx context.Context, conn *sql.Conn, statements []Statement) error
	// RequireRow makes an UPDATE fail with the fault Unmatched if it matches no row.
	RequireRow func(update string) string
	// MaxBytes limits the statements of one Send. A larger statement is sent by itself.
	MaxBytes int
}

// Statement is SQL with its arguments.
type Statement struct {
	Text string
	Args []any
	// Into, if not empty, receives the first row, or the error is sql.ErrNoRows. Only the last statement of a pipeline
	// may lack that row.
	Into []any
}

// size estimates the bytes of a statement.
func (s Statement) size() int {
	const number = 8
	size := len(s.Text) + number*len(s.Args)
	for _, arg := range s.Args {
		switch v := arg.(type) {
		case []byte:
			size += len(v)
		case []int64:
			size += number * len(v)
		case [][]byte:
			for _, value := range v {
				size += len(value)
			}
		}
	}
	return size
}

// queue holds the unsent statements of a pipelined transaction.
type queue struct {
	*Pipeline
	conn       *sql.Conn
	statements []Statement
	bytes      int
}

func (q *queue) add(s Statement) {
	s.Args = slices.Clone(s.Args)
	q.statements = append(q.statements, s)
	q.bytes += s.size()
}

// offer queues a statement, unless it is too large. The queue is then empty.
func (q *queue) offer(ctx context.Context, s Statement) (queued bool, err error) {
	size := s.size()
	if q.bytes+size > q.MaxBytes {
		err = q.send(ctx)
	}
	if err != nil || size > q.MaxBytes {
		return false, err
	}
	q.add(s)
	return true, nil
}

// send empties the queue; see Pipeline.Send.
func (q *queue) send(ctx context.Context) error {
	statements := q.statements
	if len(statements) == 0 {
		return nil
	}
	q.statements = nil
	q.bytes = 0
	return q.Send(ctx, q.conn, statements)
}

// pipelined runs a function in a transaction of the writer, whose statements wait until a row is needed or the
// transaction ends. The function may use only the writer's exec, first, request and await.
func (s *Store) pipelined(ctx context.Context, do func() error) error {
	w := s.writer
	if s.tables.Pipeline == nil {
		return s.tables.within(ctx, w.conn, do)
	}
	w.queue = &queue{Pipeline: s.tables.Pipeline, conn: w.conn}
	defer func() { w.queue = nil }()
	for text := range strings.SplitSeq(s.tables.Begin, "; ") {
		w.queue.add(Statement{Text: text})
	}
	err := do()
	if err == nil {
		w.queue.add(Statement{Text: "COMMIT"})
	}
	// A refusal also waits for the fence: it may rest on a state that another server has changed.
	if failure := w.queue.send(ctx); failure != nil {
		err = failure
	}
	if err == nil {
		return s.tables.verifyCommit(w.conn)
	}
	s.tables.rollback(ctx, w.conn)
	if s.tables.Fault(err) == Unmatched {
		return s.fenceError(ctx, w.conn)
	}
	return err
}
