package rowstore_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"modernc.org/sqlite"

	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// This file lets SQLite stand in for a database server in a synctest bubble, with locks, sessions, standbys and
// failures on virtual time. The drivers' extended tests use the real servers.

// fault is an error of the database, of a known class.
type fault rowstore.Fault

func (f fault) Error() string { return fmt.Sprintf("fault %d", uint8(f)) }

func classify(err error) rowstore.Fault {
	if f, ok := errors.AsType[fault](err); ok {
		return rowstore.Fault(f)
	}
	switch text := fmt.Sprint(err); {
	case strings.Contains(text, "no such table"):
		return rowstore.NoTable
	case strings.Contains(text, "already exists"):
		return rowstore.Exists
	}
	return rowstore.Unknown
}

var errRefused = errors.New("connection refused")

// database is one database server.
type database struct {
	t        testing.TB
	file     atomic.Pointer[string]
	lock     chan struct{} // holds a token while a session has written in its transaction
	down     atomic.Bool
	standby  atomic.Bool
	timeline atomic.Uint64
	// hangsUntil, if set, is the time before which an attempt to connect never gets an answer.
	hangsUntil atomic.Pointer[time.Time]

	mu       sync.Mutex
	sessions []*session
	// intercept, if set, runs before each statement, and may fail or delay it.
	intercept func(ctx context.Context, s *session, text string) error
}

func newDatabase(t testing.TB) *database {
	d := &database{t: t, lock: make(chan struct{}, 1)}
	d.file.Store(new(filepath.Join(t.TempDir(), "database")))
	return d
}

func (d *database) onStatement(f func(ctx context.Context, s *session, text string) error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.intercept = f
}

// failing makes the next n statements that contain a text fail.
func (d *database) failing(text string, n int64, err error) {
	var calls atomic.Int64
	d.onStatement(func(_ context.Context, _ *session, statement string) error {
		if strings.Contains(statement, text) && calls.Add(1) <= n {
			return err
		}
		return nil
	})
}

// freeze leaves the statements of some sessions unanswered.
func (d *database) freeze(frozen func(*session) bool) {
	d.onStatement(func(ctx context.Context, s *session, text string) error {
		if frozen(s) {
			<-ctx.Done()
			s.broken.Store(true)
		}
		return ctx.Err()
	})
}

func (d *database) open() []*session {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.sessions)
}

// shell runs a function with a connection that no fault affects.
func (d *database) shell(use func(*sql.DB) error) {
	d.t.Helper()
	db, err := sql.Open("sqlite", sqliteURI(*d.file.Load()))
	must(d.t, err)
	must(d.t, errors.Join(use(db), db.Close()))
}

func (d *database) execute(statement string, args ...any) {
	d.t.Helper()
	d.shell(func(db *sql.DB) error {
		_, err := db.Exec(statement, args...)
		return err
	})
}

func (d *database) value(query string) (value string) {
	d.t.Helper()
	d.shell(func(db *sql.DB) error { return db.QueryRow(query).Scan(&value) })
	return value
}

// copy returns another server with the present contents.
func (d *database) copy() *database {
	other := newDatabase(d.t)
	d.execute("VACUUM INTO ?", *other.file.Load())
	return other
}

// failOver gives the server the contents of another. As behind a pooler, no connection breaks.
func (d *database) failOver(to *database) { d.file.Store(to.file.Load()) }

func sqliteURI(file string) string {
	path := url.URL{Path: filepath.ToSlash(file)}
	return "file:" + path.EscapedPath() + "?_pragma=journal_mode(WAL)&_pragma=synchronous(OFF)"
}

// connector connects a user to a database.
type connector struct {
	database *database
	user     string
}

func (c connector) Driver() driver.Driver { return nil }

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	d := c.database
	if until := d.hangsUntil.Load(); until != nil && time.Now().Before(*until) {
		<-ctx.Done()
	}
	if d.down.Load() || ctx.Err() != nil {
		return nil, errors.Join(errRefused, ctx.Err())
	}
	s := &session{database: d, user: c.user}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sessions = append(d.sessions, s)
	return s, nil
}

type sqliteConn interface {
	driver.Conn
	driver.ExecerContext
	driver.QueryerContext
}

// session is one connection.
type session struct {
	database *database
	user     string
	label    atomic.Pointer[string]
	broken   atomic.Bool
	reads    atomic.Pointer[database] // if set, where a proxy sends its next statements

	mu            sync.Mutex
	conn          sqliteConn
	file          string
	inTransaction bool
	locking       bool
}

func (s *session) Prepare(string) (driver.Stmt, error)      { return nil, errors.ErrUnsupported }
func (s *session) Begin() (driver.Tx, error)                { return nil, errors.ErrUnsupported }
func (s *session) CheckNamedValue(*driver.NamedValue) error { return nil }
func (s *session) IsValid() bool                            { return !s.broken.Load() }
func (s *session) Commit() error                            { return s.control("COMMIT") }
func (s *session) Rollback() error                          { return s.control("ROLLBACK") }

func (s *session) BeginTx(ctx context.Context, _ driver.TxOptions) (driver.Tx, error) {
	_, err := s.ExecContext(ctx, "BEGIN", nil)
	return s, err
}

func (s *session) control(text string) error {
	_, err := s.run(text, nil)
	return err
}

// Close ends the session and its transaction. The server may call it too.
func (s *session) Close() error {
	s.broken.Store(true)
	d := s.database
	d.mu.Lock()
	d.sessions = slices.DeleteFunc(d.sessions, func(other *session) bool { return other == s })
	d.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.unlockLocked()
	return s.disconnectLocked()
}

func (s *session) disconnectLocked() (err error) {
	if s.conn != nil {
		err = s.conn.Close()
	}
	s.conn = nil
	return err
}

func (s *session) unlockLocked() {
	if s.locking {
		<-s.database.lock
	}
	s.locking = false
}

func (s *session) holdsLock() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.locking
}

// admit applies the faults to a statement.
func (s *session) admit(ctx context.Context, text string) error {
	d := s.database
	d.mu.Lock()
	intercept := d.intercept
	d.mu.Unlock()
	if s.broken.Load() || d.down.Load() {
		s.broken.Store(true)
		return errors.New("connection reset")
	}
	if intercept != nil {
		return intercept(ctx, s, text)
	}
	return ctx.Err()
}

// connectLocked follows a failover, between transactions.
func (s *session) connectLocked() error {
	file := *s.database.file.Load()
	if other := s.reads.Load(); other != nil {
		file = *other.file.Load()
	}
	if s.conn != nil && (s.inTransaction || file == s.file) {
		return nil
	}
	if err := s.disconnectLocked(); err != nil {
		return err
	}
	conn, err := new(sqlite.Driver).Open(sqliteURI(file))
	if err == nil {
		s.conn, s.file = conn.(sqliteConn), file
	}
	return err
}

func (s *session) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	if err := s.admit(ctx, text); err != nil {
		return nil, err
	}
	writes := !slices.Contains([]string{"BEGIN", "COMMIT", "ROLLBACK", "SELECT 1"}, text)
	if writes && s.database.standby.Load() {
		return nil, fault(rowstore.ReadOnly)
	}
	if writes && !s.holdsLock() {
		select {
		case s.database.lock <- struct{}{}:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		s.mu.Lock()
		s.locking = true
		s.mu.Unlock()
	}
	return s.run(text, args)
}

var unnest = regexp.MustCompile(`SELECT \* FROM unnest\((CAST\(\$\d+ AS \w+\[\]\)(, )?)+\)`)

func (s *session) run(text string, args []driver.NamedValue) (result driver.Result, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.connectLocked(); err != nil {
		return nil, err
	}
	if arrays := unnest.FindString(text); arrays != "" {
		var values string
		values, args, err = rowsOfArrays(arrays, args)
		text = strings.Replace(text, arrays, values, 1)
	}
	if err == nil {
		result, err = s.conn.ExecContext(context.Background(), text, listsAsJSON(args))
	}
	s.inTransaction = text == "BEGIN" || s.inTransaction && text != "COMMIT" && text != "ROLLBACK"
	if !s.inTransaction {
		s.unlockLocked()
	}
	return result, err
}

func (s *session) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	if err := s.admit(ctx, text); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.connectLocked(); err != nil {
		return nil, err
	}
	return s.conn.QueryContext(context.Background(), text, listsAsJSON(args))
}

// rowsOfArrays does the work of PostgreSQL's unnest, and refuses arrays that are not of their declared type.
func rowsOfArrays(call string, columns []driver.NamedValue) (values string, args []driver.NamedValue, _ error) {
	var rows [][]any
	add := func(i int, value any) {
		if i == len(rows) {
			rows = append(rows, nil)
		}
		rows[i] = append(rows[i], value)
	}
	for k, column := range columns {
		numbers, _ := column.Value.([]int64)
		texts, isBytes := column.Value.([][]byte)
		if strings.Contains(call, fmt.Sprintf("$%d AS BYTEA", k+1)) != isBytes {
			return "", nil, fmt.Errorf("argument %d is a %T", k+1, column.Value)
		}
		for i := range numbers {
			add(i, numbers[i])
		}
		for i := range texts {
			add(i, texts[i])
		}
	}
	for _, value := range slices.Concat(rows...) {
		args = append(args, driver.NamedValue{Ordinal: len(args) + 1, Value: value})
	}
	row := ", (?" + strings.Repeat(", ?", len(columns)-1) + ")"
	return "VALUES " + strings.TrimPrefix(strings.Repeat(row, len(rows)), ", "), args, nil
}

func listsAsJSON(args []driver.NamedValue) []driver.NamedValue {
	args = slices.Clone(args)
	for i := range args {
		switch value := args[i].Value.(type) {
		case []int64:
			text, _ := json.Marshal(value)
			args[i].Value = string(text)
		case int:
			args[i].Value = int64(value)
		}
	}
	return args
}

func sessionOf(conn *sql.Conn) (s *session) {
	_ = conn.Raw(func(raw any) error {
		s = raw.(*session)
		return nil
	})
	return s
}

const requireRow = "/* must match a row */ "

// send runs a pipeline.
func send(ctx context.Context, conn *sql.Conn, statements []rowstore.Statement) error {
	for _, s := range statements {
		if len(s.Into) > 0 {
			if err := conn.QueryRowContext(ctx, s.Text, s.Args...).Scan(s.Into...); err != nil {
				return err
			}
			continue
		}
		result, err := conn.ExecContext(ctx, s.Text, s.Args...)
		if err != nil {
			return err
		}
		if n, _ := result.RowsAffected(); n == 0 && strings.HasPrefix(s.Text, requireRow) {
			return fault(rowstore.Unmatched)
		}
	}
	return nil
}

var migrations = []rowstore.Migration{
	{Name: "tables", Statements: []string{
		"CREATE TABLE {store} (one INTEGER PRIMARY KEY, epoch, batch_epoch, batch, holder)",
		"INSERT OR IGNORE INTO {store} VALUES (1, 0, 0, 0, '')",
		"CREATE TABLE {logs} (no INTEGER PRIMARY KEY, id UNIQUE, label, first, last, count, bytes)",
		"CREATE TABLE {records} (log, seq, time, subject, header, payload, sum, size, PRIMARY KEY (log, seq))",
		"CREATE TABLE {documents} (name PRIMARY KEY, revision, value, sum)",
	}},
	{Name: "names", Statements: []string{"CREATE TABLE {document_names} (name PRIMARY KEY)"}},
	{Name: "removals", Statements: []string{"CREATE TABLE {removals} (log, no, ranges, sum, PRIMARY KEY (log, no))"}},
}

func writeFile(t testing.TB, path, text string) {
	t.Helper()
	must(t, os.WriteFile(path, []byte(text), 0o600))
}
