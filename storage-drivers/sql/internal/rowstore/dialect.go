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

// Dialect is what one kind of database has of its own.
type Dialect struct {
	// Begin starts a transaction that is going to write. Prepare may change it.
	Begin string
	// Insert is how a statement that inserts rows begins, if not with INSERT.
	Insert string
	// Embedded: the database is part of this process, and nothing is waited for during a statement that could be given up.
	// Whether the time is over is looked at before a transaction is committed.
	Embedded bool
	// Unprepared: statements are passed as text, and the database's driver decides whether to prepare them.
	Unprepared bool
	// Numbered: parameters are written $1, $2, and so on, instead of ?.
	Numbered bool
	// Upsert is the end of an INSERT that overwrites the columns, which may be none, if there is a row with that key.
	Upsert func(key string, columns []string) string
	// Arrays is the type of an array of bytes or of numbers, if rows can be inserted as one array per column by
	// the function unnest, which is faster than a parameter per value; else nil.
	Arrays func(bytes bool) string
	// Migrations make the tables, in order. See [Migration].
	Migrations []Migration
	// Views are made in this order. The last one is "messages".
	Views []View
	// Size is an expression for the size of a record, if that is cheaper to read than the column "size".
	Size string
	// Shrink gives a bounded piece of free space back to the file system, outside a transaction, and reports whether there
	// is more. quiet says that little has been written lately. It is nil if the database is left to itself.
	Shrink func(ctx context.Context, conn *sql.Conn, quiet bool) (more bool, err error)
	// BeginErasure makes the database overwrite the rows that are deleted from now on. It is called in a transaction.
	// FinishErasure removes a bounded part of their earlier copies, outside a transaction, and reports whether there is
	// more. Both are nil if the database cannot erase.
	BeginErasure  func(ctx context.Context, conn *sql.Conn) error
	FinishErasure func(ctx context.Context, conn *sql.Conn) (more bool, err error)
	// Prepare makes a connection ready to write, and tells how durable what it commits will
	// be. It fails if the database is too old or less durable than the settings ask for.
	Prepare func(ctx context.Context, conn *sql.Conn) (storage.Class, error)
	// Label marks the connection with which a holder of the store writes, so that Evict finds it; may be nil.
	Label func(ctx context.Context, conn *sql.Conn, holder string) error
	// Evict ends the session in which a holder keeps the row of the given table locked, and reports whether there was
	// one; may be nil.
	Evict func(ctx context.Context, db *sql.DB, table, holder string) (ended bool, err error)
	// Committing is called in each transaction that writes batches, before it is committed; may be nil.
	Committing func()
	// Fault tells what an error of the database means.
	Fault func(err error) Fault
	// Sync makes what was committed durable, if commits themselves do not; nil if they do, or if the
	// settings leave it to the database.
	Sync func(ctx context.Context, conn *sql.Conn) error
}

// Fault is what an error means for the store.
type Fault uint8

// The faults.
const (
	Unknown     Fault = iota
	Full              // there is no room
	ReadOnly          // nothing can be written
	RolledBack        // the transaction was undone because of another one: try again
	Corrupt           // the database finds its own files damaged
	Unavailable       // it cannot be reached, or not now
	Exists            // the table or view to be created is there already
)

// Tables writes SQL for one dialect, with the names that the tables of one store have.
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

// named puts the prefix before the names of tables and views, which stand in braces.
func named(text, prefix string) string {
	return strings.NewReplacer("{", prefix, "}", "").Replace(text)
}

// insert is a statement that inserts rows.
func (t *tables) insert(into target, rows int) string {
	row := "(" + list("?", len(into.columns)) + ")"
	return t.sql(t.insertInto(into) + " VALUES " + list(row, rows) + t.overwrite(into))
}

// target is a table that rows are inserted into.
type target struct {
	table   string
	columns []string
	key     string   // column that tells whether a row is there already; empty if none can be
	changes []string // columns that are overwritten then
}

// insertInto begins a statement that inserts rows.
func (t *tables) insertInto(into target) string {
	return fmt.Sprintf("%s INTO {%s} (%s)", cmp.Or(t.Insert, "INSERT"), into.table, strings.Join(into.columns, ", "))
}

// overwrite ends one.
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
