package sql

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
	"modernc.org/sqlite"

	"github.com/trellismq/trellis/internal/base/abspath"
	"github.com/trellismq/trellis/internal/base/mysqldsn"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/host"
)

// source is a connection string, with what the authenticator that uses it has got from the server.
type source struct {
	dsn    string
	broker host.Host // nil if no connection is made
	notes  *sync.Map
}

// dialect is what differs between the kinds of database.
type dialect struct {
	// connector's errors do not quote the connection string, which may contain a password.
	connector func(source) (driver.Connector, error)
	// opaque matches a string, a quoted name or a comment at the start of a text.
	opaque *regexp.Regexp
	// dollars is set if parameters are written $1, $2, and strings may be quoted with $tag$.
	dollars bool
	// reopens is set if each login opens the database anew. An open file would stay in use after it has been replaced.
	reopens bool
	// reservesUser is set if the word user, without quotes or a table, is the role of the connection.
	reservesUser bool
	// needsKill is set if cancelling a query leaves it running in the database.
	needsKill bool
}

var dialects = map[string]*dialect{
	"sqlite": {
		connector: sqliteConnector, reopens: true,
		opaque: opaque(`'[^']*'`, `"[^"]*"`, "`[^`]*`", `\[[^\]]*\]`, `--[^\n]*`),
	},
	"postgres": {
		connector: postgresConnector, dollars: true, reservesUser: true,
		opaque: opaque(`[eE]'(?:[^'\\]|\\.|'')*'`, `'[^']*'`, `"[^"]*"`, `--[^\n]*`),
	},
	"mysql": {
		connector: mysqlConnector, needsKill: true,
		opaque: opaque(`'(?:[^'\\]|\\.)*'`, `"(?:[^"\\]|\\.)*"`, "`[^`]*`", `(?:--[ \t]|#)[^\n]*`),
	},
}

func opaque(forms ...string) *regexp.Regexp {
	return regexp.MustCompile(`(?s)^(?:/\*.*?\*/|` + strings.Join(forms, "|") + `)`)
}

// sqliteConnector opens an existing file for reading.
func sqliteConnector(from source) (driver.Connector, error) {
	file, err := abspath.Of(from.dsn)
	if err != nil {
		return nil, err
	}
	info, err := os.Stat(file)
	if err != nil {
		if former := abspath.BesideLink(from.dsn, ""); former != "" {
			return nil, fmt.Errorf("cannot find the SQLite file %s: %w. If you mean %s, write that path",
				file, errors.Unwrap(err), former)
		}
		directory, _ := os.Getwd() // only for the message
		return nil, fmt.Errorf("cannot find the SQLite file from the directory %s: %w", directory, errors.Unwrap(err))
	}
	if !info.Mode().IsRegular() {
		return nil, errors.New("it is not the path of a SQLite file")
	}
	return sqlite.NewConnector(sqliteURI(file))
}

// sqliteURI returns the URI that opens an absolute path for reading.
func sqliteURI(file string) string {
	path := filepath.ToSlash(file)
	if filepath.VolumeName(file) != "" {
		path = "/" + path
	}
	uri := url.URL{Scheme: "file", Path: path, RawQuery: "mode=ro&_pragma=busy_timeout(1000)"}
	return uri.String()
}

func mysqlConnector(from source) (driver.Connector, error) {
	config, err := mysqldsn.Parse(from.dsn)
	if err != nil {
		return nil, err
	}
	config.InterpolateParams = false
	config.MultiStatements = false
	config.Logger = new(mysql.NopLogger) // it reports only connections that have ended
	if config.Params == nil {
		config.Params = make(map[string]string)
	}
	config.Params["autocommit"] = "1" // or else a connection stays in the snapshot of its first query
	return mysql.NewConnector(config)
}

// connectTimeout limits an attempt to connect.
const connectTimeout = 5 * time.Second

// timedConnector applies connectTimeout. The pool connects for waiting logins without a deadline, one at a time, so a
// server that accepts and stays silent would block it for good.
type timedConnector struct{ driver.Connector }

func (c timedConnector) Connect(ctx context.Context) (driver.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, outage.Unreachable(err) // no login's input is the cause
	}
	return conn, nil
}

// Close closes the connector, if that holds anything. The pool calls it.
func (c timedConnector) Close() error {
	if closer, holds := c.Connector.(io.Closer); holds {
		return closer.Close()
	}
	return nil
}

// isUnfitArgument reports whether a query has failed because no row can match an argument, as with a token that is no
// UUID for a column of that type.
func isUnfitArgument(err error, arguments []any) bool {
	const dataException, mixedCollations, impossibleConversion = "22", 1267, 3988
	if failure, ok := errors.AsType[*pgconn.PgError](err); ok {
		return strings.HasPrefix(failure.Code, dataException) && boundParameter.MatchString(failure.Where)
	}
	failure, ok := errors.AsType[*mysql.MySQLError](err)
	beyondASCII := strings.ContainsFunc(fmt.Sprint(arguments...), func(r rune) bool { return r > unicode.MaxASCII })
	return ok && beyondASCII && (failure.Number == mixedCollations || failure.Number == impossibleConversion)
}

// boundParameter matches the context of a PostgreSQL error that has occurred while binding.
var boundParameter = regexp.MustCompile(`^unnamed portal parameter \$\d`)
