package sql

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/auth-drivers/internal/backend"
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
	credentials := []auth.AttemptField{auth.ReadsUser, auth.ReadsPassword, auth.ReadsToken}
	return auth.Description{
		Name:         "sql",
		Summary:      "users in a database of SQLite, PostgreSQL, MariaDB or MySQL",
		Reads:        credentials,
		CacheKey:     credentials,
		Options:      table,
		Capabilities: auth.Reevaluates | auth.Rereads,
	}
}

// Open checks the connection string. It does not connect.
func (Driver) Open(ctx context.Context, settings *option.Settings, _ host.Host) (auth.Authenticator, error) {
	q, err := queryOf(settings)
	if err != nil {
		return nil, err
	}
	d := dialects[databaseOption.Get(settings)]
	connector, err := d.connector(strings.TrimSpace(dsnOption.Get(settings)))
	if err != nil {
		return nil, fmt.Errorf("dsn: %w", err)
	}
	db, connections := sql.OpenDB(timedConnector{connector}), int(maxConnectionsOption.Get(settings))
	db.SetMaxOpenConns(connections)
	db.SetMaxIdleConns(connections)
	db.SetConnMaxLifetime(connectionLifetime)
	if d.reopens {
		db.SetMaxIdleConns(0)
		db.SetConnMaxLifetime(time.Nanosecond) // the pool would pass a connection on to a waiting login
	}
	return &authenticator{db: db, query: q, notes: auth.Notes(ctx)}, nil
}

type authenticator struct {
	auth.NoAccounts
	auth.NoTick
	db    *sql.DB
	query *query
	notes *sync.Map // holds the decoy, which so outlasts a reload
}

// Authenticate looks up an attempt that has every parameter of the query.
func (a *authenticator) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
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

func (a *authenticator) lookUp(ctx context.Context, attempt *auth.Attempt, arguments []any) (auth.Verdict, error) {
	found, hashed, err := a.query.fetch(ctx, a.db, arguments)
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
		verdict, err = record.Accept(attempt)
	}
	if err != nil {
		return auth.Verdict{}, fmt.Errorf("invalid row: %w", err)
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
	if matches, err := hash.Verify(ctx, attempt.Password); err != nil || !matches {
		return "wrong password", err
	}
	return "", nil
}

// verifyDecoy takes as long as the check of a password, unless no client waits for the answer.
func (a *authenticator) verifyDecoy(ctx context.Context, attempt *auth.Attempt) error {
	if attempt.Before != nil {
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
	_, err := decoy.Verify(ctx, attempt.Password)
	return err
}

// proof identifies a stored hash, so that a re-check need not compute it again.
func proof(stored string) string {
	digest := sha256.Sum256([]byte(stored))
	return hex.EncodeToString(digest[:])
}

// Close closes the connections to the database.
func (a *authenticator) Close(context.Context) error {
	_ = a.db.Close() // fails for a connection that is broken already
	return nil
}
