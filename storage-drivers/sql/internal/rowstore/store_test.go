package rowstore_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
	"github.com/trellismq/trellis/sdk/storage/readonly"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowtest"
)

func put(key string, revision, expect uint64) storage.Op {
	d := storage.Document{Key: []byte(key), Value: []byte("value"), Revision: revision}
	d.Sum = storage.DocumentSum(&d)
	return storage.Op{Kind: storage.Put, Document: d, Conditional: true, Expect: expect}
}

func remove(erase bool, ranges ...storage.Range) storage.Op {
	return storage.Op{Kind: storage.Remove, Log: theLog, Ranges: ranges, Erase: erase}
}

// everyOther returns the single sequences from first to last, with gaps between them.
func everyOther(first, last uint64) (ranges []storage.Range) {
	for seq := first; seq <= last; seq += 2 {
		ranges = append(ranges, storage.Range{First: seq, Last: seq})
	}
	return ranges
}

func (n *network) roundTripsOf(f func()) int {
	synctest.Wait()
	before := n.roundTrips
	f()
	return n.roundTrips - before
}

func TestEachKindOfServerStoresTheSameWithFewRoundTrips(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*rowstore.Config){"arrays": nil, "lists": withoutArrays} {
		subtest(t, name, func(t *testing.T) {
			n := newNetwork(t)
			n.change = change
			s, err := n.tryOpen(context.Background(), dsn("owner@a/"))
			must(t, err)
			model := storagetest.NewModel()
			write := func(roundTrips int, ops ...storage.Op) {
				t.Helper()
				must(t, model.Apply(&storage.Batch{Ops: ops}, storage.Limits{}))
				want(t, "round trips", n.roundTripsOf(func() { s.w.Must(t, ops...) }), roundTrips)
			}
			write(1, rowtest.Create(theLog), s.w.Append(theLog, 161, 10))
			write(2, s.w.Append(theLog, 2, 40<<10)) // a statement that exceeds a pipeline goes by itself
			write(3, put("a", 1, 0), put("b", 1, 0))
			write(2, remove(false, everyOther(100, 140)...), remove(false, storage.Range{First: 150, Last: 152}))
			write(3, remove(false, everyOther(1, 9)...))
			must(t, model.Compare(t.Context(), s))
			var f storage.Frame
			q := storage.Query{Log: theLog, Seqs: []uint64{163, 1, 2, 162}, Fields: storage.AllFields,
				MaxBytes: 50 << 10}
			must(t, s.Read(t.Context(), &q, &f))
			want(t, "listed records", []any{len(f.Records), len(f.Records[0].Payload), f.More, f.Next},
				"[2 40960 true 3]")
		})
	}
}

func TestFailedTransactionIsRetriedOnlyAfterAConflict(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		fault    rowstore.Fault
		failures int64
		err      string
	}{
		"four conflicts": {rowstore.RolledBack, 4, ""},
		"five conflicts": {rowstore.RolledBack, 5, "writing batches 3 to 3"},
		"unavailable":    {rowstore.Unavailable, 1, "writing batches 3 to 3"},
		"full":           {rowstore.Full, 1, storage.ErrFull.Error()},
		"corrupt":        {rowstore.Corrupt, 1, "store is damaged"},
	} {
		for way, change := range map[string]func(*rowstore.Config){"pipelined": nil, "one by one": withoutPipeline} {
			subtest(t, name+"/"+way, func(t *testing.T) {
				n := newNetwork(t)
				n.change = change
				s := n.owner()
				n.db.failing("INTO logs", test.failures, fault(test.fault))
				wantError(t, s.append(), test.err)
				want(t, "locks", len(n.db.lock), 0)
				want(t, "records", s.read(), map[bool]string{true: "[1 2]", false: "[1]"}[test.err == ""])
			})
		}
	}
}

func TestCommitThatIsLessDurableThanAskedForFails(t *testing.T) {
	t.Parallel()
	for name, pipelined := range map[string]bool{"pipelined": true, "one by one": false} {
		subtest(t, name, func(t *testing.T) {
			n := newNetwork(t)
			var warning error
			committing := 0
			n.change = func(c *rowstore.Config) {
				c.Dialect.VerifyCommit = func(*sql.Conn) error { return warning }
				c.Dialect.Committing = func() { committing++ }
				if !pipelined {
					withoutPipeline(c)
				}
			}
			s := n.open(context.Background(), dsn("owner@a/"))
			wantError(t, s.w.Try(rowtest.Create(theLog)), storage.ErrLogExists.Error())
			want(t, "commits of batches", committing, 2)
			must(t, s.reopen())
			synctest.Wait()
			warning = errors.New("the standby has not confirmed")
			wantError(t, s.append(), warning.Error())
		})
	}
}

// Each statement of some operations fails in turn. The operation must then fail too, or have had its whole effect.
func TestNoFailureOfAStatementIsLost(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		n.change = withoutPipeline
		s := n.open(as(claim.Server), dsn("owner@a/")+`, "readers": 1`)
		s.w.Must(t, s.w.Append(theLog, 5, 10), put("a", 1, 0))
		n.db.execute("UPDATE records SET payload = 'damaged' WHERE seq = 3")
		repair := rowtest.NewWriter(s, s.opening, 2).Append(theLog, 1, 10)
		repair.Kind = storage.Repair
		ops := []storage.Op{
			repair, remove(false, storage.Range{First: 1, Last: 1}), {Kind: storage.TruncateAfter, Log: theLog, Seq: 4},
			put("a", 2, 1), {Kind: storage.Delete, Document: storage.Document{Key: []byte("b")}},
		}
		for _, step := range []struct {
			name   string
			run    func() (any, error)
			result string
		}{
			{"write", func() (any, error) { return nil, s.w.Try(ops...) }, "<nil>"},
			{"reopen", func() (any, error) { return nil, s.reopen() }, "<nil>"},
			{"logs", func() (any, error) { return s.Logs(t.Context(), theLog, 9) }, "ORDERS {2 4 3 90 <nil> []}"},
			{"documents", func() (any, error) { return s.Documents(t.Context(), nil, nil, 9) }, "[97]"},
			{"no documents", func() (any, error) { return s.Documents(t.Context(), []byte("x"), nil, 9) }, "[]"},
			{"check", func() (any, error) { return s.Check(t.Context(), nil, 1<<20) }, "{[] 256 []}"},
		} {
			for failing := int64(1); ; failing++ {
				var calls atomic.Int64
				n.db.onStatement(func(_ context.Context, _ *session, text string) error {
					mayFail := text != "ROLLBACK" && text != "SHOW STANDING" && !strings.Contains(text, "MAX(version)")
					if mayFail && calls.Add(1) == failing {
						return errRefused
					}
					return nil
				})
				result, err := step.run()
				synctest.Wait()
				n.db.onStatement(nil)
				if calls.Load() < failing {
					must(t, err)
					want(t, fmt.Sprint(step.name, " has given ", result),
						strings.Contains(fmt.Sprint(result), step.result), true)
					break
				}
				want(t, fmt.Sprint(step.name, " reports the failure of statement ", failing),
					errors.Is(err, errRefused), true)
				must(t, s.reopen())
			}
		}
		want(t, "records", s.read(), "[2 3 4]")
	})
}

func TestCorruptionThatTheDatabaseReportsToAReaderIsDamage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		s := n.owner()
		n.db.failing("FROM records", 1, fault(rowstore.Corrupt))
		want(t, "read", s.read(), "store is damaged: fault 4 (the database)")
		_, err := s.Check(t.Context(), []byte("?"), 1)
		wantError(t, err, "invalid cursor")
	})
}

func TestSchemaIsMadeOnlyWhereThatIsWantedAndPossible(t *testing.T) {
	t.Parallel()
	existing := storage.RequireExisting(context.Background())
	snapshot := readonly.Request(context.Background())
	closed := func(statement string) func(*network) {
		return func(n *network) {
			must(n.t, n.owner().close())
			n.db.execute(statement)
		}
	}
	failing := func(text string, times int64, f rowstore.Fault) func(*network) {
		return func(n *network) { n.db.failing(text, times, fault(f)) }
	}
	const newer = "INSERT INTO migrations VALUES (4, 'later')"
	for name, test := range map[string]struct {
		ctx     context.Context
		prepare func(*network)
		err     string
	}{
		"must exist":              {existing, nil, storage.ErrNoStore.Error()},
		"must exist, for reading": {readonly.Request(existing), nil, storage.ErrNoStore.Error()},
		"unfinished, for reading": {readonly.Request(existing), closed("DELETE FROM migrations"),
			storage.ErrNoStore.Error()},
		"exists":                {existing, closed("SELECT 1"), ""},
		"new, for reading":      {snapshot, nil, ""},
		"newer":                 {existing, closed(newer), "from a newer program"},
		"newer, for reading":    {snapshot, closed(newer), "from a newer program"},
		"interrupted migration": {existing, closed("DELETE FROM migrations WHERE version > 1"), ""},
		"two conflicts":         {t.Context(), failing("CREATE TABLE logs", 2, rowstore.RolledBack), ""},
		"three conflicts": {t.Context(), failing("CREATE TABLE logs", 3, rowstore.RolledBack),
			"migrating the schema"},
		"connection lost in a migration": {t.Context(), func(n *network) {
			n.db.failing("CREATE TABLE logs", 1, fmt.Errorf("too slow: %w", driver.ErrBadConn))
		}, "too slow"},
		"version cannot be read": {t.Context(), failing("MAX(version)", 3, rowstore.Unavailable),
			"migrating the schema"},
		"the store's row is gone": {existing, closed("DELETE FROM store"), "has 0 rows instead of one"},
		"damaged list of removals": {existing, closed("INSERT INTO removals VALUES (1, 9, x'0100', 7)"),
			"table removals"},
	} {
		subtest(t, name, func(t *testing.T) {
			n := newNetwork(t)
			if test.prepare != nil {
				test.prepare(n)
			}
			_, err := n.tryOpen(context.WithoutCancel(test.ctx), dsn("owner@a/"))
			wantError(t, err, test.err)
			if err == nil {
				want(t, "version", n.db.value("SELECT MAX(version) FROM migrations"), 3)
			}
		})
	}
}

func TestViewsAreReplacedOnlyIfTheyAreOldAndNeverStopAStart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		must(t, n.owner().close())
		creations := n.db.counting("CREATE")
		must(t, n.owner().close())
		want(t, "statements that need the right to create", creations.Load(), 0)
		n.db.execute("DROP VIEW messages; CREATE VIEW messages AS SELECT 1 AS old")
		n.db.failing("DROP VIEW", 1, errors.New("permission denied"))
		must(t, n.owner().close())
		want(t, "warnings", n.logged("views of the database could not be updated"), 1)
		n.owner()
		want(t, "view", n.db.value("SELECT stream FROM messages"), "ORDERS")
	})
}

func TestDatabaseThatTakesNoWritesIsReadUnlessItLags(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		s := n.owner()
		old, current := n.db.copy(), &database{}
		current.file.Store(n.db.file.Load())
		must(t, s.append())
		n.db.failing("SET epoch = epoch", 1, fault(rowstore.Full))
		must(t, s.reopen())
		want(t, "full", errors.Is(s.opening.Unwritable, storage.ErrFull), true)
		want(t, "opening", []any{s.opening.Epoch, s.opening.Class, s.read()}, []any{1, storage.SurvivesPower, "[1 2]"})
		wantError(t, s.append(), storage.ErrStopped.Error())
		n.db.standby.Store(true)
		n.db.failOver(old)
		wantError(t, s.reopen(), "may be a standby that lags")
		n.db.standby.Store(false)
		n.db.failOver(current)
		must(t, s.reopen())
		must(t, s.append())
	})
}

func TestSnapshotShowsOneMomentAndDisturbsNoOwner(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		owner := n.owner()
		owner.w.Must(t, put("a", 1, 0))
		s := n.open(readonly.Request(as(claim.Command)), dsn("reader@a/"))
		want(t, "opening", []any{s.opening.Unwritable, s.opening.Class},
			[]any{readonly.ErrRequested, storage.SurvivesPower})
		owner.w.Must(t, owner.w.Append(theLog, 1, 10), remove(false, storage.Range{First: 1, Last: 1}))
		elapse(time.Minute)
		must(t, s.reopen())
		want(t, "records", s.read(), "[1]")
		slice, err := s.Check(t.Context(), nil, 1<<20)
		want(t, "check", []any{slice.Damage, slice.Cursor, err}, "[[] [] <nil>]")
		wantError(t, s.append(), storage.ErrStopped.Error())
		n.db.failing("FROM records", 1, errRefused)
		want(t, "failure", s.read(), "reading: connection refused: see the manual")
		s.closed = true
		state, err := s.Close(t.Context())
		want(t, "state", []any{state, err}, []any{s.opening.Previous, nil})
		want(t, "contents", []uint64{state.Records, state.Documents}, "[1 1]")
		must(t, owner.append())
		want(t, "stops of the owner", len(owner.stops), 0)
	})
}

func TestOldSchemaIsReadAsItIs(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		must(t, n.owner().close())
		n.db.execute("DROP TABLE removals; DROP TABLE document_names; DELETE FROM migrations WHERE version > 1")
		s := n.open(readonly.Request(context.Background()), dsn("reader@a/"))
		_, err := s.Check(t.Context(), nil, 1<<20)
		want(t, "snapshot", []any{s.read(), err}, "[[1] <nil>]")
		n.db.standby.Store(true)
		want(t, "standby", n.open(context.Background(), dsn("reader@a/")).read(), "[1]")
	})
}

// withLargeRemoval returns a store that has just been told to remove more than one transaction deletes. Three records
// are left, and the statement with a text fails in the background, once.
func withLargeRemoval(n *network, failing string) *store {
	s := n.owner()
	s.w.Must(n.t, s.w.Append(theLog, 11, 10))
	n.db.execute("UPDATE records SET size = 2 << 20 WHERE seq < 10; UPDATE logs SET bytes = 9 * (2 << 20) + 90")
	must(n.t, s.reopen())
	synctest.Wait()
	var failed atomic.Bool
	n.db.onStatement(func(_ context.Context, c *session, text string) error {
		inBackground := strings.Contains(text, failing) && c.holdsLock() &&
			n.db.value("SELECT COUNT(*) FROM removals") != "0"
		if !inBackground || failed.Swap(true) {
			return nil
		}
		if text == "COMMIT" { // only its confirmation is lost
			return errors.Join(c.Commit(), errRefused)
		}
		return errRefused
	})
	s.w.Must(n.t, remove(true, storage.Range{First: 1, Last: 9}))
	synctest.Wait()
	return s
}

func TestRemovalInTheBackgroundSurvivesAFailure(t *testing.T) {
	t.Parallel()
	for _, failing := range []string{"DELETE FROM records", "COMMIT"} {
		subtest(t, failing, func(t *testing.T) {
			n := newNetwork(t)
			var rowsAtErasures []string
			n.change = func(c *rowstore.Config) {
				c.Dialect.BeginErasure = func(context.Context, *sql.Conn) error { return nil }
				c.Dialect.FinishErasure = func(context.Context, *sql.Conn) (bool, error) {
					rowsAtErasures = append(rowsAtErasures, n.db.value("SELECT COUNT(*) FROM records WHERE seq < 10"))
					if len(rowsAtErasures) == 1 {
						return false, rowstore.ErrReaders
					}
					return len(rowsAtErasures) < 3, nil
				}
			}
			s := withLargeRemoval(n, failing)
			want(t, "warnings", n.logged("Deleting removed records failed"), 1)
			for _, reader := range []*store{s, n.open(readonly.Request(context.Background()), dsn("reader@a/"))} {
				logs, err := reader.Logs(t.Context(), theLog, 1)
				must(t, err)
				want(t, "log", []any{logs[0].First, logs[0].Count, logs[0].Bytes, reader.read()},
					"[10 3 90 [10 11 12]]")
				want(t, "counted at the opening", reader.opening.Previous.Records,
					map[bool]int{true: 12, false: 3}[reader == s])
			}
			must(t, s.append())
			elapse(time.Minute)
			want(t, "removed rows at each step of the erasure", rowsAtErasures, "[0 0 0]")
			want(t, "warnings", n.logged("failed"), 1)
			want(t, "rows and tasks", n.db.value("SELECT count || ' ' || (SELECT COUNT(*) FROM removals) FROM logs"),
				"4 0")
			want(t, "epoch", n.db.value("SELECT epoch FROM store"), 2)
		})
	}
}

func TestSpaceIsReturnedUntilAQuietStoreHasNoneLeft(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		var mu sync.Mutex // guards calls and failure
		var calls []bool  // whether the store was quiet
		var failure error
		failWith := func(err error) {
			mu.Lock()
			defer mu.Unlock()
			failure = err
		}
		n.change = func(c *rowstore.Config) {
			c.Dialect.Shrink = func(_ context.Context, _ *sql.Conn, quiet bool) (bool, error) {
				mu.Lock()
				defer mu.Unlock()
				calls = append(calls, quiet)
				return false, failure
			}
		}
		s := n.open(context.Background(), dsn("owner@a/"))
		tick := func(writes int, shrinks string) {
			t.Helper()
			for range writes {
				s.w.Must(t, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: []byte("a")}})
			}
			elapse(10 * time.Second)
			mu.Lock()
			defer mu.Unlock()
			want(t, "calls", calls, shrinks)
			calls = nil
		}
		tick(0, "[true]")
		tick(0, "[]")
		tick(100, "[false]")
		failWith(errRefused)
		tick(0, "[true]")
		failWith(nil)
		tick(0, "[true]")
		tick(0, "[]")
		tick(1, "[true]")
		must(t, s.append())
		n.db.failing("COMMIT", 1, errRefused)
		wantError(t, s.append(), errRefused.Error())
		tick(0, "[]") // the store has stopped
		want(t, "warnings", n.logged("Shrinking the database failed"), 1)
	})
}

func TestCommitsAreSyncedAtIntervalsAndAtTheEnd(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		syncs, released := 0, false
		var failure error
		n.change = func(c *rowstore.Config) {
			c.SyncEvery = time.Second
			c.Release = func() { released = true }
			c.Dialect.Sync = func(context.Context, *sql.Conn) error {
				syncs++
				return failure
			}
		}
		s := n.open(context.Background(), dsn("owner@a/"))
		elapse(5 * time.Second)
		want(t, "syncs", syncs, 1)
		must(t, s.append())
		failure = errRefused
		wantError(t, s.close(), "syncing: connection refused")
		want(t, "released", released, true)
	})
}

func TestCloseGivesUpOnADatabaseThatDoesNotAnswer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		s := n.owner()
		n.db.failing("INTO migrations", 1, errRefused)
		must(t, s.close())
		want(t, "warnings", n.logged("Cannot record that the store was closed"), 1)

		s = n.open(context.Background(), dsn("owner@a/"))
		n.db.freeze(isOwner)
		began := time.Now()
		wantError(t, s.close(), "deadline exceeded")
		want(t, "wait", time.Since(began), "30s")
		n.db.onStatement(nil)

		s = n.open(context.Background(), dsn("owner@a/"))
		n.db.down.Store(true)
		wantError(t, s.reopen(), "connecting")
		wantError(t, s.close(), "the connection was lost before")
	})
}
