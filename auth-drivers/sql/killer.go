package sql

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/trellismq/trellis/internal/base/wait"
)

// killTimeout limits the attempt to end an abandoned query.
const killTimeout = 5 * time.Second

// killer ends the queries of MariaDB and MySQL whose login has given up. Their library only closes the connection,
// which the database does not notice before the query is done.
//
// A query holds one of max_connections slots until it has ended or been killed, and starts with a comment that names
// the slot. Unlike a connection ID, that cannot select a stranger's query on another server behind the same address.
type killer struct {
	db      *sql.DB
	log     *slog.Logger
	id      string   // differs for each authenticator
	slots   chan int // the free ones
	pending wait.Group
}

func newKiller(db *sql.DB, connections int, log *slog.Logger) *killer {
	k := &killer{db: db, log: log, id: rand.Text(), slots: make(chan int, connections)}
	for slot := range connections {
		k.slots <- slot
	}
	return k
}

// run calls read in a slot, and kills its query in the background if ctx ends first.
func (k *killer) run(ctx context.Context, read func(querier) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	var slot int
	select {
	case slot = <-k.slots:
	case <-ctx.Done():
		return ctx.Err()
	}
	comment := fmt.Sprintf("/* trellis %s %d */ ", k.id, slot)
	err := read(commented{k.db, comment})
	if ctx.Err() == nil {
		k.slots <- slot
		return err
	}
	k.pending.Go(func() {
		if err := k.kill(comment); err != nil {
			k.log.Warn("The query of a login that has timed out may still be running", "error", err)
		}
		k.slots <- slot
	})
	return err
}

// kill ends the connection whose query starts with comment, if there is one. A user needs no privilege to see and kill
// its own connections.
func (k *killer) kill(comment string) error {
	const unknownThread = 1094
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	conn, err := k.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	var id uint64
	find := "SELECT id FROM information_schema.processlist WHERE info LIKE '" + comment + "%'"
	err = conn.QueryRowContext(ctx, find).Scan(&id)
	if errors.Is(err, sql.ErrNoRows) {
		return nil
	}
	if err != nil {
		return err
	}
	_, err = conn.ExecContext(ctx, fmt.Sprintf("KILL CONNECTION %d", id))
	if failure, ok := errors.AsType[*mysql.MySQLError](err); ok && failure.Number == unknownThread {
		return nil
	}
	return err
}

// commented is a pool that puts a comment before each query.
type commented struct {
	db      *sql.DB
	comment string
}

func (c commented) QueryContext(ctx context.Context, query string, arguments ...any) (*sql.Rows, error) {
	return c.db.QueryContext(ctx, c.comment+query, arguments...)
}
