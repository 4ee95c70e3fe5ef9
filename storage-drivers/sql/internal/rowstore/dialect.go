package rowstore

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/sdk/storage"
)

// Dialect holds what differs between kinds of database.
type Dialect struct {
	// Begin starts a transaction that is going to write, with statements that "; " separates. Prepare may change it.
	Begin string
	// Pipeline is nil if each statement is sent by itself. Prepare may change it.
	Pipeline *Pipeline
	// Insert replaces the keyword INSERT, if set.
	Insert string
	// Embedded means that the database runs in this process, so statements need no cancellation. The timeout is checked
	// before a commit.
	Embedded bool
	// Unprepared means that statements are passed as text, and the database's driver decides whether to prepare them.
	Unprepared bool
	// Numbered means that parameters are written $1, $2, and so on, instead of ?.
	Numbered bool
	// Upsert is the end of an INSERT that overwrites the columns, which may be none, if there is a row with that key.
	Upsert func(key string, columns []string) string
	// Arrays returns the type of an array of bytes or numbers, for inserting one array per column with unnest. That is
	// faster than a parameter per value. It is nil if the database cannot do that.
	Arrays func(bytes bool) string
	// AmongArray is a condition for records that takes a log's number and an array of sequences. If it is empty, each
	// sequence is a parameter.
	AmongArray string
	// Migrations make the tables, in order. See [Migration].
	Migrations []Migration
	// Views are made in this order. The last one is "messages".
	Views []View
	// Size is an expression for the size of a record, if that is cheaper to read than the column "size".
	Size string
	// Shrink returns a bounded amount of free space to the file system, outside a transaction, and reports whether
	// there is more. quiet means that little was written recently. It is nil if the database manages its own space.
	Shrink func(ctx context.Context, conn *sql.Conn, quiet bool) (more bool, err error)
	// BeginErasure makes the database overwrite the rows that are deleted from now on. It is called in a transaction.
	// FinishErasure removes a bounded part of their earlier copies, outside a transaction, and reports whether there is
	// more. Both are nil if the database cannot erase.
	BeginErasure  func(ctx context.Context, conn *sql.Conn) error
	FinishErasure func(ctx context.Context, conn *sql.Conn) (more bool, err error)
	// Prepare sets a connection up for writing, and returns the durability of its commits. It fails if the database is
	// too old, or less durable than the settings require.
	Prepare func(ctx context.Context, conn *sql.Conn) (storage.Class, error)
	// PrepareSnapshot is called after Prepare if the store is opened only for reading. It keeps the server's time
	// limits from ending the snapshot, whose reader may pause for long. An embedded database needs none.
	PrepareSnapshot func(ctx context.Context, conn *sql.Conn) (SnapshotSetup, error)
	// Label marks the connection with which a holder of the store writes, so that Evict finds it; may be nil.
	Label func(ctx context.Context, conn *sql.Conn, holder string) error
	// Evict ends the session in which a holder keeps the row of the given table locked, and reports whether there was
	// one; may be nil.
	Evict func(ctx context.Context, db *sql.DB, table, holder string) (ended bool, err error)
	// Presence looks for the session of a holder that answers no questions. An embedded database needs none.
	Presence func(ctx context.Context, conn *sql.Conn, holder string) Presence
	// Standing is nil if a connection string cannot list several hosts.
	Standing func(ctx context.Context, conn *sql.Conn) (Standing, error)
	// VerifyCommit is called after a commit has succeeded. It fails if the database has only warned that the commit is
	// not as durable as usual; may be nil.
	VerifyCommit func(conn *sql.Conn) error
	// Committing is called in each transaction that writes batches, before it is committed; may be nil.
	Committing func()
	// Fault classifies an error of the database.
	Fault func(err error) Fault
	// Sync makes committed transactions durable. It is nil if commits are durable themselves, or if the settings leave
	// syncing to the database.
	Sync func(ctx context.Context, conn *sql.Conn) error
	// Flush takes the place of a nil Sync when the host asks for a flush. table is the name of the store's own table.
	// It is nil if commits are durable themselves.
	Flush func(ctx context.Context, conn *sql.Conn, table string) error
}

// Fault is the class of a database error.
type Fault uint8

// The faults.
const (
	Unknown     Fault = iota
	Full              // no space left
	ReadOnly          // nothing can be written
	RolledBack        // rolled back because of a conflict: retry
	Corrupt           // the database reports corruption
	Unavailable       // unreachable, perhaps temporarily
	Exists            // the table or view already exists
	Unmatched         // see Pipeline.RequireRow
	NoTable           // the table does not exist
)

// tables generates SQL for one dialect and one store's table names.
type tables struct {
	prefix string
	*Dialect
}

// sql replaces {name} by the table's name, and numbers the parameters if the dialect asks for it.
func (t *tables) sql(text string) string {
	text = named(text, t.prefix)
	if !t.Numbered {
		return text
	}
	var b strings.Builder
	n := 0
	for i := range len(text) {
		if text[i] != '?' {
			b.WriteByte(text[i])
			continue
		}
		n++
		b.WriteString("$" + strconv.Itoa(n))
	}
	return b.String()
}

// named adds the prefix to the names of tables and views, which are in braces.
func named(text, prefix string) string {
	return strings.NewReplacer("{", prefix, "}", "").Replace(text)
}

// insert returns a statement that inserts rows.
func (t *tables) insert(into target, rows int) string {
	row := "(" + list("?", len(into.columns)) + ")"
	return t.sql(t.insertInto(into) + " VALUES " + list(row, rows) + t.overwrite(into))
}

// target is a table that rows are inserted into.
type target struct {
	table   string
	columns []string
	key     string   // the conflict column of an upsert; empty for a plain insert
	changes []string // the columns that an upsert overwrites
}

// insertInto begins a statement that inserts rows.
func (t *tables) insertInto(into target) string {
	return fmt.Sprintf("%s INTO {%s} (%s)", cmp.Or(t.Insert, "INSERT"), into.table, strings.Join(into.columns, ", "))
}

// overwrite returns the upsert clause of such a statement, if it has one.
func (t *tables) overwrite(into target) string {
	if into.key == "" {
		return ""
	}
	return " " + t.Upsert(into.key, into.changes)
}

// list repeats an item n times, with commas between.
func list(item string, n int) string {
	return strings.Repeat(item+", ", n-1) + item
}

// OnConflict is the [Dialect.Upsert] of databases that know ON CONFLICT.
func OnConflict(key string, columns []string) string {
	if len(columns) == 0 {
		return "ON CONFLICT (" + key + ") DO NOTHING"
	}
	changes := make([]string, len(columns))
	for i, column := range columns {
		changes[i] = column + " = excluded." + column
	}
	return "ON CONFLICT (" + key + ") DO UPDATE SET " + strings.Join(changes, ", ")
}
