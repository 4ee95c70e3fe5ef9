package sql

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/auth-drivers/internal/backend"
	"github.com/trellismq/trellis/internal/base/abspath"
	"github.com/trellismq/trellis/internal/base/password"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

const (
	// connectionLifetime makes the pool follow a database that has moved.
	connectionLifetime = 5 * time.Minute
	// firstDecoy serves until a hash has been read. It has bcrypt's usual cost.
	firstDecoy = "$2a$10$decoydecoydecoydecoydecoydecoydecoydecoydecoydecoydec"
	decoyNote  = "decoy"
)

// Driver makes authenticators for the users in a SQL database.
type Driver struct{}

// Describe returns the driver's name, options and capabilities.
func (Driver) Describe() auth.Description {
	credentials := []auth.AttemptField{auth.ReadsUser, auth.ReadsPassword, auth.ReadsToken, auth.ReadsTLS}
	return auth.Description{
		Name:         "sql",
		Summary:      "users in a database of SQLite, PostgreSQL, MariaDB or MySQL",
		Reads:        credentials,
		CacheKey:     append([]auth.AttemptField{auth.ReadsClient}, credentials...),
		Options:      table,
		Capabilities: auth.Reevaluates | auth.Rereads | auth.Authorizes,

		AuthorizesWith: "authorize_query",
	}
}

// Open checks the connection string. It does not connect.
func (Driver) Open(ctx context.Context, settings *option.Settings, h host.Host) (auth.Authenticator, error) {
	q, err := queryOf(settings)
	if err != nil {
		return nil, err
	}
	authorizeQuery, err := authorizeQueryOf(settings)
	if err != nil {
		return nil, err
	}
	dsn := strings.TrimSpace(dsnOption.Get(settings))
	d := dialects[databaseOption.Get(settings)]
	notes := auth.Notes(ctx)
	connector, err := d.connector(source{dsn: dsn, broker: h, notes: notes})
	if err != nil {
		return nil, fmt.Errorf("dsn: %w", err)
	}
	var file string
	if d.reopens {
		file, err = abspath.Of(dsn)
		if err != nil {
			return nil, fmt.Errorf("dsn: %w", err)
		}
	}
	if d.needsKill {
		connector = namingConnector{connector}
	}
	db, connections := sql.OpenDB(timedConnector{connector}), int(maxConnectionsOption.Get(settings))
	db.SetMaxOpenConns(connections)
	db.SetMaxIdleConns(connections)
	db.SetConnMaxLifetime(connectionLifetime)
	if d.reopens {
		db.SetMaxIdleConns(0)
		db.SetConnMaxLifetime(time.Nanosecond) // the pool would pass a connection on to a waiting login
	}
	a := &authenticator{
		db: db, connections: connections, file: file, query: q, verifier: newVerifier(), notes: notes,
		authorizeQuery: authorizeQuery, questions: make(chan struct{}, max(connections/2, 1)),
	}
	if p, isPostgres := connector.(*postgres); isPostgres {
		a.hosts = p.hosts
	}
	if d.needsKill {
		a.killer = newKiller(db, connections, h.Log())
	}
	return a, nil
}

type authenticator struct {
	auth.NoAccounts
	auth.NoTick
	db          *sql.DB
	connections int           // max_connections
	file        string        // of SQLite; "" for a server
	killer      *killer       // nil unless the dialect needs it
	hosts       *hostSelector // nil unless the database is PostgreSQL
	query       *query        // nil if the entry only authorizes
	verifier    *verifier
	notes       *sync.Map // holds the decoy, which so outlasts a reload

	authorizeQuery *query        // or nil
	questions      chan struct{} // a semaphore that leaves half of the connections to logins
}

// Authenticate looks up an attempt that has every parameter of the query.
func (a *authenticator) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	if a.query == nil {
		return auth.Verdict{Outcome: auth.NotMine}, nil
	}
	arguments, complete := a.query.arguments(attempt)
	if !complete || attempt.Default {
		return auth.Verdict{Outcome: auth.NotMine}, nil
	}
	verdict, err := a.lookUp(ctx, attempt, arguments)
	if err != nil {
		return auth.Verdict{}, backend.Redact(err, attempt)
	}
	return verdict, nil
}

// Degradation returns what doctor should mention although logins work, and the remedy. Both are "" if there is nothing.
func (a *authenticator) Degradation() (summary, advice string) {
	if a.hosts == nil {
		return "", ""
	}
	return a.hosts.lastChoice().degradation()
}

// Probe sends the database a query that reads nothing. Logins and decisions have the same database.
func (a *authenticator) Probe(ctx context.Context, _ bool) error {
	err := a.run(ctx, func(db querier) error {
		rows, err := db.QueryContext(ctx, "SELECT 1")
		if err != nil {
			return err
		}
		return errors.Join(rows.Close(), rows.Err())
	})
	if err == nil {
		return nil
	}
	redacted := backend.Redact(err, new(auth.Attempt))
	if _, isNetwork := errors.AsType[net.Error](err); !isNetwork && a.file == "" {
		return errors.New(redacted.Error()) // the database has answered, such as to a wrong password
	}
	return redacted
}

func (a *authenticator) fetch(ctx context.Context, arguments []any) (found row, hashed bool, err error) {
	err = a.run(ctx, func(db querier) (err error) {
		found, hashed, err = a.query.fetch(ctx, db, arguments)
		return err
	})
	return found, hashed, err
}

// run gives read a connection to the database.
func (a *authenticator) run(ctx context.Context, read func(querier) error) (err error) {
	switch {
	case a.file != "":
		err = readSQLite(ctx, a.db, a.file, read)
	case a.killer != nil:
		err = a.killer.run(ctx, read)
	default:
		err = read(a.db)
	}
	if err != nil && ctx.Err() != nil && a.file == "" {
		a.closeIdleConnections()
	}
	return err
}

// closeIdleConnections follows a query without an answer. If a firewall has forgotten the connections, each would
// otherwise fail a login of its own.
func (a *authenticator) closeIdleConnections() {
	a.db.SetMaxIdleConns(0)
	a.db.SetMaxIdleConns(a.connections)
}

func (a *authenticator) lookUp(ctx context.Context, attempt *auth.Attempt, arguments []any) (auth.Verdict, error) {
	found, hashed, err := a.fetch(ctx, arguments)
	if errors.Is(err, errSeveralRows) {
		return auth.Verdict{Outcome: auth.Reject, Detail: err.Error()}, nil
	}
	if err != nil && isUnfitArgument(err, arguments) {
		return auth.Verdict{Outcome: auth.NotMine}, nil
	}
	if err != nil {
		return auth.Verdict{}, err
	}
	var refusal string
	if hashed {
		refusal, err = a.checkPassword(ctx, attempt, found[hashColumn])
	}
	switch {
	case err != nil:
		return auth.Verdict{}, err
	case found == nil:
		return auth.Verdict{Outcome: auth.NotMine}, nil
	case refusal != "":
		return auth.Verdict{Outcome: auth.Reject, Detail: refusal}, nil
	}
	var verdict auth.Verdict
	record, err := found.record()
	if err == nil {
		verdict, err = record.Accept(attempt, attempt.User) // a query without :user returns the name
	}
	if err != nil {
		return auth.Verdict{Outcome: auth.Reject, Detail: backend.RedactText("invalid row: "+err.Error(), attempt)}, nil
	}
	verdict.Identity.Proof = proof(found[hashColumn])
	return verdict, nil
}

// checkPassword returns why the password is refused, or "" if it matches. stored is "" if there is no row.
func (a *authenticator) checkPassword(ctx context.Context, attempt *auth.Attempt, stored string) (string, error) {
	if attempt.Password == "" {
		return "the client has sent no password", nil
	}
	if stored != "" && attempt.Before != nil && attempt.Before.Proof == proof(stored) {
		return "", nil
	}
	hash, err := password.Parse(strings.TrimSpace(stored)) // a CHAR column pads its values
	if err != nil {
		return err.Error(), a.verifyDecoy(ctx, attempt)
	}
	a.notes.Store(decoyNote, hash)
	if matches, err := a.verifier.verify(ctx, attempt, stored, hash); err != nil || !matches {
		return "wrong password", err
	}
	return "", nil
}

// verifyDecoy takes as long as the check of a password, unless no client waits for the answer.
func (a *authenticator) verifyDecoy(ctx context.Context, attempt *auth.Attempt) error {
	if attempt.Recheck || attempt.Before != nil {
		return nil
	}
	note, _ := a.notes.Load(decoyNote)
	decoy, known := note.(password.Hash)
	if !known {
		var err error
		decoy, err = password.Parse(firstDecoy)
		if err != nil {
			return err
		}
	}
	_, err := a.verifier.verify(ctx, attempt, "", decoy)
	return err
}

// proof identifies a stored hash, so that a re-check need not compute it again.
func proof(stored string) string {
	digest := sha256.Sum256([]byte(stored))
	return hex.EncodeToString(digest[:])
}

// Close closes the connections to the database.
func (a *authenticator) Close(context.Context) error {
	if a.killer != nil {
		a.killer.close()
	}
	_ = a.db.Close() // fails for a connection that is broken already
	return nil
}
