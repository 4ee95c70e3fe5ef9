package rowstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// Migration is one step of the schema. A released step never changes; add another instead. {name} in a statement is the
// name of a table or view. A database without transactional DDL may run a statement twice, so each must be idempotent
// or fail with the fault Exists.
type Migration struct {
	Name       string
	Statements []string
}

// The versions of the schema that have added the tables "document_names" and "removals".
const namesVersion, removalsVersion = 2, 3

// migrationAttempts limits the attempts at a migration. Two programs that open an empty database conflict once.
const migrationAttempts = 3

// migrate brings the tables up to date. Databases of a newer program are refused.
func (t *tables) migrate(ctx context.Context, conn *sql.Conn) error {
	var err error
	for range migrationAttempts {
		version, unread := t.version(ctx, conn)
		if errors.Is(unread, sql.ErrConnDone) && err != nil {
			break // the last attempt has lost the connection, and its error says why
		}
		err = unread
		if err != nil {
			continue
		}
		if err := t.checkVersion(version); err != nil {
			return err
		}
		for err == nil && version < len(t.Migrations) {
			err = t.step(ctx, conn, version)
			version++
		}
		if err == nil {
			return nil
		}
	}
	return fmt.Errorf("migrating the schema: %w", err)
}

func (t *tables) checkVersion(version int) error {
	if version > len(t.Migrations) {
		return fmt.Errorf("schema version %d is from a newer program: this one supports %d", version, len(t.Migrations))
	}
	return nil
}

// version returns the number of applied migrations. It creates their table only if that is missing, so the privilege to
// create tables is needed only once.
func (t *tables) version(ctx context.Context, conn *sql.Conn) (int, error) {
	version, err := t.readVersion(ctx, conn)
	if err == nil {
		return version, nil
	}
	switch fault := t.Fault(err); {
	case fault == NoTable && storage.ExistingRequired(ctx):
		return 0, storage.ErrNoStore
	case fault != NoTable && fault != Unknown:
		return 0, err
	}
	_, err = conn.ExecContext(ctx,
		t.sql("CREATE TABLE IF NOT EXISTS {migrations} (version INTEGER PRIMARY KEY, name VARCHAR(255) NOT NULL)"))
	return 0, err
}

func (t *tables) readVersion(ctx context.Context, conn *sql.Conn) (version int, err error) {
	err = conn.QueryRowContext(ctx, t.sql("SELECT COALESCE(MAX(version), 0) FROM {migrations}")).Scan(&version)
	return version, err
}

// step applies the migration after a version.
func (t *tables) step(ctx context.Context, conn *sql.Conn, version int) (err error) {
	migration := t.Migrations[version]
	return t.within(ctx, conn, func() error {
		for _, statement := range migration.Statements {
			if _, err := conn.ExecContext(ctx, t.sql(statement)); err != nil && t.Fault(err) != Exists {
				return fmt.Errorf("%s: %w", migration.Name, err)
			}
		}
		_, err := conn.ExecContext(ctx, t.sql("INSERT INTO {migrations} (version, name) VALUES (?, ?)"), version+1,
			migration.Name)
		return err
	})
}

// rollbackTimeout limits the wait for an unresponsive server, which rolls back by itself when the connection ends.
const rollbackTimeout = 30 * time.Second

// within runs a function in a transaction of a connection.
func (t *tables) within(ctx context.Context, conn *sql.Conn, do func() error) error {
	if _, err := conn.ExecContext(ctx, t.Begin); err != nil {
		return err
	}
	err := do()
	if err == nil {
		err = ctx.Err()
	}
	if err == nil {
		_, err = conn.ExecContext(ctx, "COMMIT")
	}
	if err != nil {
		t.rollback(ctx, conn)
		return err
	}
	return t.verifyCommit(conn)
}

// verifyCommit fails if a commit that has succeeded is less durable than the database was asked for.
func (t *tables) verifyCommit(conn *sql.Conn) error {
	if t.VerifyCommit == nil {
		return nil
	}
	return t.VerifyCommit(conn)
}

// rollback ends a failed transaction. It reports no error: a connection that cannot roll back is not used again.
func (t *tables) rollback(ctx context.Context, conn *sql.Conn) {
	undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer cancel()
	if t.Embedded {
		undo = unwatched{undo}
	}
	_, _ = conn.ExecContext(undo, "ROLLBACK")
}
