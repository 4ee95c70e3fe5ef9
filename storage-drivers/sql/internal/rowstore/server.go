package rowstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// Connect returns the connector for a connection string. Its errors do not show the password.
type Connect func(ctx context.Context, dsn string) (driver.Connector, error)

var errOtherDatabase = errors.New("it does not lead to this store's database, or another server has taken that over")

// OpenServer is Open for a database server. A reload can change the store's connection string.
func OpenServer(
	ctx context.Context, dsn string, connect Connect, config Config,
) (storage.Store, storage.Opening, error) {
	first, err := connect(ctx, dsn)
	if err != nil {
		return nil, storage.Opening{}, err
	}
	s := &serverStore{connect: connect}
	s.connector.Store(&dsnConnector{first, dsn})
	serial, opening, err := open(ctx, sql.OpenDB(&s.connector), config)
	if err != nil {
		return nil, storage.Opening{}, err
	}
	s.Serial = serial
	return s, opening, nil
}

type serverStore struct {
	*storage.Serial
	connect   Connect
	connector replaceableConnector
}

// dsnConnector is a connector with the connection string that it was made from.
type dsnConnector struct {
	driver.Connector
	dsn string
}

type replaceableConnector struct{ atomic.Pointer[dsnConnector] }

func (c *replaceableConnector) Connect(ctx context.Context) (driver.Conn, error) {
	return c.Load().Connect(ctx)
}

func (c *replaceableConnector) Driver() driver.Driver { return c.Load().Driver() }

// ReloadCredentials reads the connection string again. A changed one must lead to the same store.
func (s *serverStore) ReloadCredentials(ctx context.Context, settings *option.Settings) (commit func(), err error) {
	dsn, err := ConnectionString(settings)
	if err != nil {
		return nil, err
	}
	if dsn == s.connector.Load().dsn {
		return func() {}, nil
	}
	store := s.Applier.(*Store)
	ctx, cancel := context.WithTimeout(ctx, store.config.Timeout)
	defer cancel()
	next, err := s.connect(ctx, dsn)
	if err == nil {
		err = store.checkReaches(ctx, next)
	}
	if err != nil {
		return nil, fmt.Errorf("the new connection string: %w", err)
	}
	return func() {
		s.connector.Store(&dsnConnector{next, dsn})
		store.reconnect()
	}, nil
}

// checkReaches fails unless a connector leads to a database in which this store is the holder.
func (s *Store) checkReaches(ctx context.Context, connector driver.Connector) error {
	db := sql.OpenDB(connector)
	defer db.Close()
	if err := db.PingContext(ctx); err != nil {
		return err
	}
	row, err := s.readRow(ctx, db)
	if err != nil {
		return fmt.Errorf("%w: %w", errOtherDatabase, err)
	}
	if row.holder != s.lastCommit().holder {
		return errOtherDatabase
	}
	return nil
}

// reconnect closes the idle connections, and makes the next write replace the writer's.
func (s *Store) reconnect() {
	defer s.acquire()()
	s.unsure = true
	s.closeIdle()
}
