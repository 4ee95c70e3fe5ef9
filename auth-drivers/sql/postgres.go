package sql

import (
	"cmp"
	"context"
	"database/sql/driver"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/trellismq/trellis/internal/base/pgdsn"
	"github.com/trellismq/trellis/sdk/textfile/reread"
)

// postgres connects to PostgreSQL, with the certificates and the passfile as they are at that moment.
type postgres struct {
	configs *reread.Source[*pgx.ConnConfig]
	hosts   *hostSelector
}

func postgresConnector(dsn string) (driver.Connector, error) {
	var password string
	configs, err := reread.Open(func() (*pgx.ConnConfig, error) {
		config, err := pgdsn.Parse(dsn)
		if err != nil {
			return nil, err
		}
		password = cmp.Or(config.Password, password) // pgx takes a passfile that it cannot read for an empty one
		config.Password = password
		// This mode binds parameters, and keeps nothing that a pooler would lose.
		config.DefaultQueryExecMode = pgx.QueryExecModeExec
		config.RuntimeParams["application_name"] = cmp.Or(config.RuntimeParams["application_name"], "trellis")
		return config, nil
	})
	if err != nil {
		return nil, err
	}
	prefersPrimary := !strings.Contains(dsn, "target_session_attrs")
	return &postgres{configs: configs, hosts: newHostSelector(configs, prefersPrimary)}, nil
}

// Connect implements [driver.Connector].
func (p *postgres) Connect(ctx context.Context) (conn driver.Conn, err error) {
	err = p.configs.Use(func(config *pgx.ConnConfig) (err error) {
		if len(addressesOf(config)) == 1 {
			conn, err = stdlib.GetConnector(*config).Connect(ctx)
			return err
		}
		conn, err = p.connectToSelected(ctx, config)
		if err != nil && ctx.Err() == nil { // the selection may be from before a failover
			conn, err = p.connectToSelected(ctx, config)
		}
		return err
	})
	return conn, err
}

func (p *postgres) connectToSelected(ctx context.Context, config *pgx.ConnConfig) (driver.Conn, error) {
	selected, err := p.hosts.await(ctx)
	if err != nil {
		return nil, err
	}
	one := onlyAt(config, selected.address)
	one.ValidateConnect = nil
	if selected.preferred {
		one.ValidateConnect = p.hosts.validator(config)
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

// attemptsOf returns what pgx tries in turn. It may try a host both with and without TLS.
func attemptsOf(config *pgx.ConnConfig) []*pgconn.FallbackConfig {
	first := &pgconn.FallbackConfig{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}
	return append([]*pgconn.FallbackConfig{first}, config.Fallbacks...)
}

func addressesOf(config *pgx.ConnConfig) (all []address) {
	for _, attempt := range attemptsOf(config) {
		if at := (address{attempt.Host, attempt.Port}); !slices.Contains(all, at) {
			all = append(all, at)
		}
	}
	return all
}

// onlyAt returns a copy of config without its other hosts. It keeps them all if it does not list that one, as after an
// edit of a service file.
func onlyAt(config *pgx.ConnConfig, at address) *pgx.ConnConfig {
	one := config.Copy()
	attempts := slices.DeleteFunc(attemptsOf(one), func(attempt *pgconn.FallbackConfig) bool {
		return address{attempt.Host, attempt.Port} != at
	})
	if len(attempts) > 0 {
		one.Host = attempts[0].Host
		one.Port = attempts[0].Port
		one.TLSConfig = attempts[0].TLSConfig
		one.Fallbacks = attempts[1:]
	}
	return one
}
