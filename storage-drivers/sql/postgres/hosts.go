package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"regexp"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/trellismq/trellis/internal/base/pgdsn"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

const (
	// maxHostTimeout is how long one of several hosts may take to connect, unless connect_timeout says otherwise.
	maxHostTimeout = 5 * time.Second
	// pingAfter is the idle time after which a connection is tested before its use. It exceeds the interval at which an
	// idle store reads its row, which would otherwise cost two queries.
	pingAfter = 2 * time.Second
)

// hostParser makes the hosts of one store's connection strings.
type hostParser struct {
	timeout time.Duration // the store's
	poolers poolers
}

// asksForStandby matches a connection string that does not want the host with the latest data.
var asksForStandby = regexp.MustCompile(`target_session_attrs\s*=\s*'?(standby|prefer-standby|read-only)`)

// parse implements [rowstore.Parse].
func (p *hostParser) parse(dsn string) (rowstore.Target, error) {
	all, err := parseDSN(dsn)
	if err != nil {
		return rowstore.Target{}, err
	}
	configs := pgdsn.SplitHosts(all)
	timeout := cmp.Or(all.ConnectTimeout, min(maxHostTimeout, p.timeout/3))
	if len(configs) > 1 && asksForStandby.MatchString(dsn) { // pgx tries them in turn
		all.ConnectTimeout = timeout
		configs = []*pgx.ConnConfig{all}
	}
	target := rowstore.Target{HasPassword: all.Password != ""}
	for _, config := range configs {
		probe := config.Copy()
		probe.ValidateConnect = nil
		probe.DefaultQueryExecMode = pgx.QueryExecModeExec // which also suits a pooler
		target.Hosts = append(target.Hosts, rowstore.Host{
			Name: addressOf(config.Host, config.Port), Database: databaseOf(config), Timeout: timeout,
			Connector: connector{config, &p.poolers}, Probe: namedConnector(probe),
		})
	}
	return target, nil
}

// databaseOf names the database, with the parameters that can select a schema.
func databaseOf(config *pgx.ConnConfig) string {
	return config.Database + " " + config.RuntimeParams["search_path"] + " " + config.RuntimeParams["options"]
}

func addressOf(host string, port uint16) string {
	_, address := pgconn.NetworkAddress(host, port)
	return address
}

// connector connects to a host, which may be a pooler.
type connector struct {
	config  *pgx.ConnConfig
	poolers *poolers
}

// Connect implements [driver.Connector].
func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	config := c.config.Copy()
	if err := c.poolers.adapt(ctx, config); err != nil {
		return nil, err
	}
	return namedConnector(config).Connect(ctx)
}

// Driver implements [driver.Connector].
func (connector) Driver() driver.Driver { return stdlib.GetDefaultDriver() }

// namedConnector makes connections that show the program's name, unless the connection string gives another.
func namedConnector(config *pgx.ConnConfig) driver.Connector {
	if config.RuntimeParams["application_name"] == "" {
		config.RuntimeParams["application_name"] = "trellis"
	}
	config.OnNotice = noteWarning
	shouldPing := func(_ context.Context, p stdlib.ShouldPingParams) bool { return p.IdleDuration > pingAfter }
	return stdlib.GetConnector(*config,
		stdlib.OptionAfterConnect(avoidCachedPlans), stdlib.OptionShouldPing(shouldPing))
}

// standing implements [rowstore.Dialect.Standing].
func standing(ctx context.Context, conn *sql.Conn) (rowstore.Standing, error) {
	s, err := pgdsn.ReadStanding(func(statement string) (value string, err error) {
		err = conn.QueryRowContext(ctx, statement, inOneRoundTrip).Scan(&value)
		return value, err
	})
	return rowstore.Standing{Standby: s.Standby, Timeline: s.Timeline}, err
}
