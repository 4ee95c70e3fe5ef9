package sql

import (
	"context"
	"crypto/rand"
	"database/sql/driver"
	"errors"
	"sync/atomic"

	"github.com/go-sql-driver/mysql"
)

// namingConnector lets each connection to MariaDB or MySQL take a user-level lock with a unique name, by which the
// killer finds it. While a stored routine runs, the process list shows the routine's statement and not the query.
type namingConnector struct{ driver.Connector }

// mysqlConn is what package database/sql uses of a connection of that library.
type mysqlConn interface {
	driver.Conn
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.NamedValueChecker
	driver.Pinger
	driver.SessionResetter
	driver.Validator
}

// namedConn is a connection that holds a lock.
type namedConn struct {
	mysqlConn
	lock     string
	isClosed atomic.Bool
}

// Connect implements driver.Connector.
func (c namingConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	opened, isMySQL := conn.(mysqlConn)
	if err != nil || !isMySQL {
		return conn, err
	}
	named := &namedConn{mysqlConn: opened, lock: "trellis " + rand.Text()}
	_, err = opened.ExecContext(ctx, "DO GET_LOCK('"+named.lock+"', 0)", nil)
	if _, isRefused := errors.AsType[*mysql.MySQLError](err); isRefused { // as by Galera; the query's comment remains
		return conn, nil
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return named, nil
}

// usedConn is the key of a context's *atomic.Pointer[namedConn], which gets the connection of a query.
type usedConn struct{}

// QueryContext implements driver.QueryerContext. It is also called before a query is prepared.
func (c *namedConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	if used, found := ctx.Value(usedConn{}).(*atomic.Pointer[namedConn]); found {
		used.Store(c)
	}
	return c.mysqlConn.QueryContext(ctx, query, args)
}

// Close implements driver.Conn.
func (c *namedConn) Close() error {
	c.isClosed.Store(true)
	return c.mysqlConn.Close()
}
