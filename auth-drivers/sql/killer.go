package sql

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/trellismq/trellis/internal/base/wait"
)

const (
	// killTimeout limits an attempt to end an abandoned query.
	killTimeout = 5 * time.Second
	// secondLook is the pause before the killer looks again for a query that it has not found.
	secondLook = time.Second
)

// killer ends the queries of MariaDB and MySQL whose login has given up. Their library only closes the connection,
// which the database does not notice before the query is done.
//
// A query holds one of max_connections slots until it has ended or the killer has looked for it, and starts with a
// unique comment. Unlike a connection ID, that cannot select a stranger's query on another server behind the same
// address. Nor can the lock of its connection, which finds it inside a stored routine; see namingConnector.
type killer struct {
	db      *sql.DB
	log     *slog.Logger
	id      string        // differs for each authenticator
	queries atomic.Uint64 // how many have begun
	slots   chan struct{} // has an element for each slot in use
	pending wait.Group
	after   func(time.Duration) <-chan time.Time

	closing    context.Context
	beginClose context.CancelFunc
}

func newKiller(db *sql.DB, connections int, log *slog.Logger) *killer {
	k := &killer{db: db, log: log, id: rand.Text(), slots: make(chan struct{}, connections), after: time.After}
	k.closing, k.beginClose = context.WithCancel(context.Background())
	return k
}

// close returns when the killer has dealt with all abandoned queries.
func (k *killer) close() {
	k.beginClose()
	k.pending.Wait()
}

// run calls read in a slot, and kills its query in the background if ctx ends first.
func (k *killer) run(ctx context.Context, read func(querier) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case k.slots <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	comment := fmt.Sprintf("/* trellis %s %d */ ", k.id, k.queries.Add(1))
	query := &commented{db: k.db, comment: comment}
	err := read(query)
	if ctx.Err() == nil {
		<-k.slots
		return err
	}
	k.pending.Go(func() {
		if err := k.abandon(query); err != nil {
			k.log.Warn("The query of a login that has timed out may still be running", "error", err)
		}
	})
	return err
}

// abandon kills a query, and frees its slot.
func (k *killer) abandon(query *commented) error {
	found, err := k.kill(query)
	<-k.slots
	if found || err != nil {
		return err
	}
	// The query has ended, or the database has not started it yet. Logins may use the slot during the pause, or else
	// clients that leave early could hold up all others.
	select {
	case <-k.after(secondLook):
	case <-k.closing.Done():
	}
	k.slots <- struct{}{}
	_, err = k.kill(query)
	<-k.slots
	return err
}

// kill ends the connection of a query, if there still is one. A user needs no privilege to see and kill its own
// connections.
func (k *killer) kill(query *commented) (found bool, err error) {
	const unknownThread = 1094
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	conn, err := k.db.Conn(ctx)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	var id uint64
	find := "SELECT id FROM information_schema.processlist WHERE info LIKE '" + query.comment + "%'"
	if used := query.conn.Load(); used != nil && used.isClosed.Load() { // an open one may be serving another query
		// The list hides a connection that is in another user's routine. KILL then fails, and the log says so.
		find += " UNION SELECT id FROM (SELECT IS_USED_LOCK('" + used.lock + "') AS id) holder WHERE id IS NOT NULL"
	}
	err = conn.QueryRowContext(ctx, find).Scan(&id)
	if errors.Is(err, sql.ErrNoRows) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	_, err = conn.ExecContext(ctx, fmt.Sprintf("KILL CONNECTION %d", id))
	if failure, ok := errors.AsType[*mysql.MySQLError](err); ok && failure.Number == unknownThread {
		return true, nil
	}
	return true, err
}

// commented is a pool that puts a comment before a query, and notes its connection.
type commented struct {
	db      *sql.DB
	comment string
	conn    atomic.Pointer[namedConn] // nil until the query has one
}

func (c *commented) QueryContext(ctx context.Context, query string, arguments ...any) (*sql.Rows, error) {
	return c.db.QueryContext(context.WithValue(ctx, usedConn{}, &c.conn), c.comment+query, arguments...)
}
