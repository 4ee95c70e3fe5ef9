package sql

import (
	"context"
	"database/sql/driver"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/pgdsn"
)

// postgres connects to PostgreSQL, with the certificates and the passfile as they are at that moment.
type postgres struct {
	configs *credentials
	hosts   *hostSelector
}

func postgresConnector(from source) (driver.Connector, error) {
	configs, err := readCredentials(from)
	if err != nil {
		return nil, outage.Mark(err) // if the string is unchanged, a file is being written, and a reload may go on
	}
	return &postgres{configs: configs, hosts: newHostSelector(from, configs)}, nil
}

// Connect implements [driver.Connector].
func (p *postgres) Connect(ctx context.Context) (conn driver.Conn, err error) {
	err = p.configs.use(func(config *pgx.ConnConfig) (err error) {
		hosts := pgdsn.SplitHosts(config)
		if len(hosts) == 1 {
			conn, err = stdlib.GetConnector(*config).Connect(ctx)
			return err
		}
		conn, err = p.connectToSelected(ctx, hosts)
		if err != nil && ctx.Err() == nil { // the selection may be from before a failover
			conn, err = p.connectToSelected(ctx, hosts)
		}
		return err
	})
	return conn, err
}

func (p *postgres) connectToSelected(ctx context.Context, hosts []*pgx.ConnConfig) (driver.Conn, error) {
	selected, err := p.hosts.await(ctx)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(hosts, func(host *pgx.ConnConfig) bool { return addressOf(host) == selected.address })
	if at < 0 { // a service file has been edited
		p.hosts.discard(selected)
		return nil, errors.New("the selected host is no longer listed")
	}
	one := hosts[at].Copy()
	one.ValidateConnect = nil
	if selected.preferred {
		one.ValidateConnect = p.hosts.validator(hosts[at])
	}
	beforeReuse := func(context.Context, *pgx.Conn) error {
		if p.hosts.hasLeft(selected.address) {
			return driver.ErrBadConn
		}
		return nil
	}
	conn, err := stdlib.GetConnector(*one, stdlib.OptionResetSession(beforeReuse)).Connect(ctx)
	if err != nil {
		p.hosts.discard(selected)
	}
	return conn, err
}

// Driver implements [driver.Connector].
func (*postgres) Driver() driver.Driver { return stdlib.GetDefaultDriver() }

// Close ends the search for a host. The pool calls it.
func (p *postgres) Close() error {
	p.hosts.close()
	return nil
}

// address is a host in a connection string.
type address struct {
	host string
	port uint16
}

func addressOf(config *pgx.ConnConfig) address { return address{config.Host, config.Port} }

func (a address) String() string {
	_, text := pgconn.NetworkAddress(a.host, a.port)
	return text
}
