package rowstore_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowtest"
	"github.com/trellismq/trellis/test/kit/testrun"
)

func TestMain(m *testing.M) { os.Exit(testrun.Main(m)) }

func bubble(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	synctest.Test(t, test)
}

func subtest(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { bubble(t, test) })
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// want compares two values by their text.
func want(t testing.TB, what string, got, wanted any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(wanted) {
		t.Fatalf("%s: got %+v, want %+v", what, got, wanted)
	}
}

// wantError checks that an error has a text in it. The empty text stands for no error.
func wantError(t testing.TB, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
		t.Fatalf("the error is %v, want %q", err, text)
	}
}

// elapse lets virtual time pass, and waits for the work that was due.
func elapse(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

var options = option.NewTable(rowstore.DSN, rowstore.DSNFile, rowstore.Prefix, rowstore.TakeOver, rowstore.Sync,
	rowstore.TrustDurability, rowstore.Readers, rowstore.Timeout, rowstore.Pending).
	Check(rowstore.CheckDurabilityOptions)

// network has database servers by name. Its connection strings have the form USER:PASSWORD@HOST,HOST/.
type network struct {
	t     testing.TB
	hosts map[string]*database
	db    *database // the host "a"
	// change, if set, adapts the configuration of each store.
	change func(*rowstore.Config)

	mu         sync.Mutex
	log        bytes.Buffer
	roundTrips int
	service    string // the user that a file outside the connection string gives for the name "service"
}

func newNetwork(t testing.TB) *network {
	db := newDatabase(t)
	n := &network{t: t, db: db, hosts: map[string]*database{"a": db}}
	t.Cleanup(func() {
		elapse(2 * time.Second) // abandoned reads and surveys end
		for name, host := range n.hosts {
			want(t, "sessions left on "+name, len(host.open()), 0)
		}
	})
	return n
}

func (n *network) Write(line []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.log.Write(line)
}

func (n *network) logged(text string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return strings.Count(n.log.String(), text)
}

func (n *network) parse(dsn string) (target rowstore.Target, _ error) {
	login, hosts, _ := strings.Cut(dsn, "@")
	user, _, hasPassword := strings.Cut(login, ":")
	hosts, _, complete := strings.Cut(hosts, "/")
	if !complete {
		return target, errors.New("malformed connection string")
	}
	if user == "service" {
		n.mu.Lock()
		user, _, hasPassword = strings.Cut(n.service, ":")
		n.mu.Unlock()
	}
	target.HasPassword = hasPassword
	for name := range strings.SplitSeq(hosts, ",") {
		c := connector{n.hosts[name], user}
		target.Hosts = append(target.Hosts, rowstore.Host{Name: name, Connector: c, Probe: c, Timeout: 5 * time.Second})
	}
	return target, nil
}

// dialect is like PostgreSQL's. withoutArrays turns it into one like MySQL's.
func (n *network) dialect() *rowstore.Dialect {
	labelled := func(holder string) (sessions []*session) {
		return slices.DeleteFunc(n.db.open(), func(s *session) bool {
			return s.label.Load() == nil || *s.label.Load() != holder
		})
	}
	return &rowstore.Dialect{
		Begin: "BEGIN", Unprepared: true, Numbered: true, Upsert: rowstore.OnConflict, Migrations: migrations,
		Fault:      classify,
		Arrays:     func(bytes bool) string { return map[bool]string{true: "BYTEA[]", false: "BIGINT[]"}[bytes] },
		AmongArray: "log = ? AND seq IN (SELECT value FROM json_each(?))",
		Views: []rowstore.View{{
			Create:  "CREATE VIEW {messages} AS SELECT label AS stream FROM {logs}",
			Replace: "DROP VIEW {messages}; CREATE VIEW {messages} AS SELECT label AS stream FROM {logs}",
		}},
		Pipeline: &rowstore.Pipeline{
			MaxBytes: 64 << 10, RequireRow: func(update string) string { return requireRow + update },
			Send: func(ctx context.Context, conn *sql.Conn, statements []rowstore.Statement) error {
				n.mu.Lock()
				n.roundTrips++
				n.mu.Unlock()
				return send(ctx, conn, statements)
			},
		},
		Prepare: func(context.Context, *sql.Conn) (storage.Class, error) { return storage.SurvivesPower, nil },
		PrepareSnapshot: func(context.Context, *sql.Conn) (rowstore.SnapshotSetup, error) {
			explain := func(err error) error { return fmt.Errorf("%w: see the manual", err) }
			return rowstore.SnapshotSetup{FirstStatement: "SELECT 1", Explain: explain}, nil
		},
		Label: func(_ context.Context, conn *sql.Conn, holder string) error {
			sessionOf(conn).label.Store(&holder)
			return nil
		},
		Presence: func(_ context.Context, _ *sql.Conn, holder string) rowstore.Presence {
			return map[bool]rowstore.Presence{true: rowstore.Present, false: rowstore.Absent}[len(labelled(holder)) > 0]
		},
		Evict: func(_ context.Context, _ *sql.DB, _, holder string) (bool, error) {
			for _, s := range labelled(holder) {
				if s.holdsLock() {
					return true, s.Close()
				}
			}
			return false, nil
		},
		Standing: func(ctx context.Context, conn *sql.Conn) (rowstore.Standing, error) {
			s := sessionOf(conn)
			standing := rowstore.Standing{Standby: s.database.standby.Load(), Timeline: s.database.timeline.Load()}
			return standing, s.admit(ctx, "SHOW STANDING")
		},
	}
}

func withoutArrays(c *rowstore.Config) {
	c.Dialect.Numbered, c.Dialect.Arrays, c.Dialect.AmongArray = false, nil, ""
}

func withoutPipeline(c *rowstore.Config) { c.Dialect.Pipeline = nil }

// serverStore is what the host can ask of a store on a database server.
type serverStore interface {
	storage.Store
	OnStop(func(error))
	AnnounceShutdown(context.Context) error
	Silence() time.Duration
	ReloadCredentials(context.Context, *option.Settings) (func(), error)
}

// store is an open store with one log.
type store struct {
	serverStore
	t       testing.TB
	w       *rowtest.Writer
	opening storage.Opening
	stops   chan error
	closed  bool
}

var theLog = storage.LogID{1}

func (n *network) settings(text string) *option.Settings {
	n.t.Helper()
	settings, err := conformance.Settings(n.t, options, `{"prefix": "", `+text+"}")
	must(n.t, err)
	return settings
}

func dsn(text string) string { return fmt.Sprintf(`"dsn": %q`, text) }

// tryOpen opens a store with some members of a JSON object as its settings.
func (n *network) tryOpen(ctx context.Context, text string) (*store, error) {
	settings := n.settings(text)
	config := rowstore.Configure(settings, n.dialect())
	config.Log = slog.New(slog.NewTextHandler(n, nil))
	if n.change != nil {
		n.change(&config)
	}
	opened, opening, err := rowstore.OpenServer(ctx, settings, n.parse, config)
	if err != nil {
		return nil, err
	}
	synctest.Wait() // the store's goroutines start before its first batch
	s := &store{serverStore: opened.(serverStore), t: n.t, opening: opening, stops: make(chan error, 100)}
	s.w = rowtest.NewWriter(opened, opening, opening.Previous.Records)
	if !claim.From(ctx).Polls {
		s.OnStop(func(err error) { s.stops <- err })
	}
	n.t.Cleanup(func() { _ = s.close() })
	return s, nil
}

func as(role claim.Role) context.Context {
	return claim.With(context.Background(), claim.Claim{Role: role, AnnouncesShutdown: true, Key: "key of the owner"})
}

// open opens a store, and gives a new one its log and a first record.
func (n *network) open(ctx context.Context, text string) *store {
	n.t.Helper()
	s, err := n.tryOpen(ctx, text)
	must(n.t, err)
	if s.opening.Previous.Logs == 0 && s.opening.Unwritable == nil {
		s.w.Must(n.t, rowtest.Create(theLog))
		must(n.t, s.append())
	}
	return s
}

// owner opens the store on the host "a" as a server, under the user name "owner".
func (n *network) owner() *store { return n.open(as(claim.Server), dsn("owner:secret@a/")) }

func isOwner(s *session) bool { return s.user == "owner" }

func (s *store) append() error { return s.w.Try(s.w.Append(theLog, 1, 10)) }

// keepWriting appends twice a second, until that fails or the test ends.
func (s *store) keepWriting() {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for s.t.Context().Err() == nil && s.append() == nil {
			time.Sleep(450 * time.Millisecond)
		}
	}()
	s.t.Cleanup(func() { <-done })
}

func (s *store) reopen() error {
	opening, err := s.Reopen(context.Background())
	if err == nil {
		s.opening, s.w = opening, rowtest.NewWriter(s, opening, opening.Previous.Records)
	}
	return err
}

func (s *store) close() error {
	if s.closed {
		return nil
	}
	s.closed = true
	_, err := s.Close(context.Background())
	return err
}

// read returns the sequences of the log, or the text of an error.
func (s *store) read() string {
	var seqs []uint64
	err := storage.EachRecord(context.Background(), s, theLog, storage.Range{First: 1},
		func(page []storage.Record) error {
			for _, r := range page {
				seqs = append(seqs, r.Seq)
			}
			return nil
		})
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(seqs)
}
