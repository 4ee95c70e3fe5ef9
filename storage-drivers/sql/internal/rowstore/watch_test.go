package rowstore_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// counting counts the statements that contain a text.
func (d *database) counting(text string) *atomic.Int64 {
	var n atomic.Int64
	d.onStatement(func(ctx context.Context, _ *session, statement string) error {
		if strings.Contains(statement, text) {
			n.Add(1)
		}
		return ctx.Err()
	})
	return &n
}

// look is a part of the statement with which a store looks at its row and the notice.
const look = "WHERE version = 0), '')"

const lacksTransactions = "lacks transactions that it had committed"

func TestDatabaseThatHasLostWritesStopsTheStoreUntilItIsReopened(t *testing.T) {
	t.Parallel()
	for name, notice := range map[string]func(*store) error{
		"by a write": (*store).append,
		"while idle": func(s *store) error { return <-s.stops },
	} {
		subtest(t, name, func(t *testing.T) {
			n := newNetwork(t)
			s := n.owner()
			standby := n.db.copy()
			must(t, s.append())
			must(t, s.reopen())
			n.db.failOver(standby)
			wantError(t, notice(s), lacksTransactions)
			must(t, s.reopen())
			want(t, "epoch and records", []uint64{s.opening.Epoch, s.opening.Previous.Records}, "[3 1]")
			must(t, s.append())
			elapse(3 * time.Second)
			want(t, "further stops", len(s.stops), 0)
		})
	}
}

func TestFailoverToBeforeATakeoverFencesNobodyButAnEmptyDatabaseIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		must(t, n.owner().close())
		standby := n.db.copy()
		s := n.owner()
		n.db.failOver(standby)
		must(t, s.reopen())
		must(t, s.append())
		n.db.failOver(newDatabase(t))
		wantError(t, s.reopen(), "the tables of the store are gone")
		n.db.failOver(standby)
		must(t, s.reopen())
		want(t, "records", s.read(), "[1 2]")
	})
}

func TestReaderNeverSeesAStandbyThatLags(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*rowstore.Config){"numbered": nil, "question marks": withoutArrays} {
		subtest(t, name, func(t *testing.T) {
			n := newNetwork(t)
			n.change = change
			s := n.owner()
			standby := n.db.copy()
			must(t, s.append())
			route := func(lags func(*session) bool) {
				n.db.onStatement(func(_ context.Context, c *session, _ string) error {
					c.reads.Store(nil)
					if c.label.Load() == nil && lags(c) {
						c.reads.Store(standby)
					}
					return nil
				})
			}
			want(t, "records", s.read(), "[1 2]")
			old := n.db.open()
			route(func(c *session) bool { return slices.Contains(old, c) })
			want(t, "records from a new connection", s.read(), "[1 2]")

			route(func(*session) bool { return true })
			_, logsErr := s.Logs(t.Context(), theLog, 1)
			_, documentsErr := s.Documents(t.Context(), nil, nil, 1)
			_, checkErr := s.Check(t.Context(), nil, 1000)
			readErr := s.Read(t.Context(), &storage.Query{Log: theLog}, new(storage.Frame))
			for _, err := range []error{logsErr, documentsErr, checkErr, readErr} {
				wantError(t, err, "may be a standby that lags")
			}
			elapse(3 * time.Second)
			want(t, "stops, although the writer's database is whole", len(s.stops), 0)
			must(t, s.append())
		})
	}
}

func TestOnlyAnIdleStoreLooksAtItsRow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		s := n.owner()
		elapse(time.Second)
		looks := n.db.counting(look)
		elapse(5 * time.Second)
		want(t, "looks while idle", looks.Swap(0), 5)
		want(t, "sessions", len(n.db.open()), 2)
		s.keepWriting()
		elapse(5 * time.Second)
		want(t, "looks while writing", looks.Load(), 0)
	})
}

func TestSilenceOfTheDatabaseIsMeasuredUntilItAnswers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		s, unwatched := n.owner(), newNetwork(t).open(context.Background(), dsn("owner@a/"))
		elapse(1500 * time.Millisecond)
		want(t, "silences", []time.Duration{s.Silence(), unwatched.Silence()}, "[0s 0s]")
		n.db.freeze(func(c *session) bool { return c.label.Load() == nil })
		elapse(10 * time.Second)
		want(t, "silence", s.Silence(), "9.5s")
		must(t, s.append())
		want(t, "silence after a commit", s.Silence(), "0s")
		n.db.freeze(isOwner)
		elapse(10 * time.Second)
		n.db.onStatement(nil)
		elapse(4 * time.Second)
		want(t, "silence after an answer", s.Silence(), "0s")
		want(t, "stops", len(s.stops), 0)

		n.db.failing("FROM documents", 9, errRefused) // as if the table were locked
		_, err := s.Documents(t.Context(), []byte{}, []byte{}, 1)
		must(t, err)
		n.db.down.Store(true)
		_, err = s.Documents(t.Context(), []byte{}, []byte{}, 1)
		wantError(t, err, "testing the connection")
	})
}

func TestStoreInAPluginAnswersOnlyWhileItsHostPolls(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		s := n.open(claimOf(claim.Claim{Role: claim.Server, Polls: true}), dsn("owner@a/"))
		poll := func(after time.Duration) error {
			elapse(after)
			_, err := s.Documents(t.Context(), []byte{}, []byte{}, 1)
			elapse(0)
			return err
		}
		looks := n.db.counting(look)
		must(t, poll(5*time.Second))
		must(t, poll(100*time.Millisecond))
		want(t, "looks", looks.Load(), 0) // the first poll has found the batches of the start
		must(t, poll(time.Second))
		want(t, "looks", looks.Load(), 1)
		n.db.freeze(isOwner)
		must(t, poll(time.Second))
		wantError(t, poll(time.Second), "does not answer")
		n.db.onStatement(nil)
		n.open(as(claim.Standby), dsn("claimant@a/"))
		_ = poll(time.Second)
		wantError(t, s.append(), storage.ErrFenced.Error())
	})
}

func TestWriterIsInterruptedIfOnlyNewConnectionsAreAnswered(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		watchToo bool
		seconds  float64
	}{"all connections are forgotten": {true, 6}, "the commit is slow": {false, 30}} {
		subtest(t, name, func(t *testing.T) {
			n := newNetwork(t)
			s := n.owner()
			elapse(2900 * time.Millisecond)
			old := n.db.open()
			n.db.freeze(func(c *session) bool {
				return slices.Contains(old, c) && (test.watchToo || c.label.Load() != nil)
			})
			began := time.Now()
			wantError(t, s.append(), "context")
			if took := time.Since(began).Seconds(); took < test.seconds-2 || took > test.seconds {
				t.Errorf("the write has failed after %v s", took)
			}
			elapse(0)
			want(t, "warned", n.logged("answers only on new connections") == 1, test.watchToo)
			must(t, s.reopen())
			must(t, s.append())
		})
	}
}

func TestWriterIsInterruptedAfterAFailoverBehindAProxy(t *testing.T) {
	t.Parallel()
	for _, hang := range []time.Duration{time.Second, 5500 * time.Millisecond, 14 * time.Second} {
		subtest(t, hang.String(), func(t *testing.T) {
			n := newNetwork(t)
			s := n.owner()
			elapse(2900 * time.Millisecond)
			old, began := n.db.open(), time.Now()
			n.db.freeze(func(c *session) bool { return slices.Contains(old, c) })
			n.db.hangsUntil.Store(new(began.Add(hang)))
			wantError(t, s.append(), "context")
			must(t, s.reopen())
			must(t, s.append())
			if late := time.Since(began) - hang; late > 6*time.Second {
				t.Errorf("the store has taken writes %v after the failover", late)
			}
		})
	}
}

func TestReadersTakeTurnsAndOutlastTheirCallersBriefly(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		s := n.open(context.Background(), dsn("owner@a/")+`, "readers": 1, "timeout": "20s"`)
		n.db.freeze(isOwner)
		read := func(patience time.Duration) (took time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			began := time.Now()
			wantError(t, s.Read(ctx, &storage.Query{Log: theLog}, new(storage.Frame)), "context")
			return time.Since(began)
		}
		want(t, "read of a caller that has given up", read(0), "0s")
		want(t, "abandoned read", read(time.Second), "2s")
		first := make(chan time.Duration)
		go func() { first <- read(time.Hour) }()
		elapse(0)
		want(t, "read that waits for its turn", read(time.Second), "1s")
		want(t, "unanswered read", <-first, "20s")

		go func() { first <- read(time.Hour) }()
		elapse(time.Second)
		n.db.onStatement(nil)
		must(t, s.close())
		want(t, "read of a closed store", <-first, "1s")
	})
}
