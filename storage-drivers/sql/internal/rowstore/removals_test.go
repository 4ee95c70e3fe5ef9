package rowstore_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/readonly"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowtest"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// nextTask is a part of the statement with which the background begins its work.
const nextTask = "ORDER BY log, no LIMIT 1"

// ballastLog has two records, with a wide gap between them.
var ballastLog = storage.LogID{2}

// modelled is a store with what it must hold.
type modelled struct {
	*store
	n     *network
	model *storagetest.Model
}

func newModelled(t *testing.T, change func(*rowstore.Config)) *modelled {
	n := newNetwork(t)
	n.change = change
	s, err := n.tryOpen(context.Background(), dsn("owner@a/"))
	must(t, err)
	m := &modelled{s, n, storagetest.NewModel()}
	far := rowtest.NewWriter(s, s.opening, 1<<20)
	m.write(rowtest.Create(ballastLog), s.w.Append(ballastLog, 1, 0), far.Append(ballastLog, 1, 0),
		rowtest.Create(theLog))
	s.w.Seq = 0
	return m
}

func (m *modelled) write(ops ...storage.Op) {
	m.t.Helper()
	must(m.t, m.model.Apply(&storage.Batch{Ops: ops}, storage.Limits{}))
	m.w.Must(m.t, ops...)
	synctest.Wait()
}

// holdBackground keeps the background from deleting rows.
func (m *modelled) holdBackground() { m.n.db.failing(nextTask, 1<<30, errRefused) }

// hide removes records in a transaction that has spent its allowance, and so leaves their rows to the background.
func (m *modelled) hide(ranges ...storage.Range) {
	m.t.Helper()
	m.write(storage.Op{Kind: storage.Remove, Log: ballastLog, Ranges: everyOther(2, 2800)}, remove(false, ranges...))
}

// rows counts the tasks, and the rows of records other than those of the ballast.
func (m *modelled) rows() string {
	return m.n.db.value("SELECT COUNT(*) - 2 FROM records") + " rows, " +
		m.n.db.value("SELECT COUNT(*) FROM removals") + " tasks"
}

// wantTidy lets the background finish, and checks that it has left exactly the records of the model.
func (m *modelled) wantTidy() {
	m.t.Helper()
	m.n.db.onStatement(nil)
	elapse(10 * time.Second)
	want(m.t, "tables", m.rows(), fmt.Sprint(m.model.State().Records-2, " rows, 0 tasks"))
	must(m.t, m.model.Compare(m.t.Context(), m))
	slice, err := m.Check(m.t.Context(), nil, 1<<30)
	want(m.t, "check", []any{slice.Damage, err}, "[[] <nil>]")
}

func (m *modelled) wantState(what string, got storage.State) {
	m.t.Helper()
	got.Epoch, got.Number = 0, 0
	want(m.t, what, got, m.model.State())
}

// pages runs a query to its end, and checks the limits of each page.
func (s *store) pages(q storage.Query) (seqs []uint64) {
	s.t.Helper()
	q.Log, q.Fields = theLog, storage.AllFields
	for {
		var f storage.Frame
		must(s.t, s.Read(s.t.Context(), &q, &f))
		bytes := 0
		for _, r := range f.Records {
			seqs = append(seqs, r.Seq)
			bytes += r.Size()
		}
		tooLarge := q.MaxRecords > 0 && len(f.Records) > q.MaxRecords || q.MaxBytes > 0 && bytes > q.MaxBytes
		if len(f.Records) > 1 && tooLarge || len(f.Records) == 0 && f.More {
			s.t.Fatalf("%+v has given %d records of %d bytes", q, len(f.Records), bytes)
		}
		switch {
		case !f.More:
			return seqs
		case len(q.Seqs) > 0:
			q.Seqs = q.Seqs[f.Next:]
		case q.Reverse:
			q.To = f.Next
		default:
			q.From = f.Next
		}
	}
}

// drawQuery returns a query of the sequences up to last, and those of some live ones that it selects.
func drawQuery(random *rand.Rand, last uint64, live []uint64) (q storage.Query, selected []uint64) {
	q = storage.Query{MaxRecords: random.IntN(6), MaxBytes: random.IntN(4) * 700}
	if random.IntN(3) == 0 {
		for _, i := range random.Perm(int(last) + 1) {
			q.Seqs = append(q.Seqs, uint64(i+1))
		}
		return q, slices.DeleteFunc(slices.Clone(q.Seqs), func(seq uint64) bool { return !slices.Contains(live, seq) })
	}
	q.From = random.Uint64N(last/2 + 1)
	q.To = last + 1 - random.Uint64N(last/2+1)
	q.Reverse = random.IntN(2) == 0
	selected = slices.DeleteFunc(slices.Clone(live), func(seq uint64) bool { return seq < q.From || seq > q.To })
	if q.Reverse {
		slices.Reverse(selected)
	}
	return q, selected
}

func TestRowsThatWaitForTheirDeletionAreNeverSeen(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testsize.Pick(4, 200)) {
		subtest(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			m := newModelled(t, []func(*rowstore.Config){nil, withoutArrays}[seed%2])
			m.holdBackground()
			var live []uint64
			drop := func(r storage.Range) { live = slices.DeleteFunc(live, r.Contains) }
			for round := range 6 {
				var appends []storage.Op
				for range 12 {
					appends = append(appends, m.w.Append(theLog, 1, []int{0, 10, 10, 300, 1000}[random.IntN(5)]))
					live = append(live, m.w.Seq)
				}
				m.write(appends...)
				first := 1 + random.Uint64N(m.w.Seq)
				hidden := []storage.Range{{First: first, Last: first + random.Uint64N(8)},
					{First: first + 10, Last: first + 10}}
				m.hide(hidden...)
				drop(hidden[0])
				drop(hidden[1])
				switch seq := 1 + random.Uint64N(m.w.Seq); (int(seed) + round) % 4 {
				case 0:
					m.write(storage.Op{Kind: storage.TruncateBefore, Log: theLog, Seq: seq})
					drop(storage.Range{Last: seq - 1})
				case 1:
					m.write(storage.Op{Kind: storage.TruncateAfter, Log: theLog, Seq: first + 1})
					drop(storage.Range{First: first + 2, Last: m.w.Seq})
					m.w.Seq = min(m.w.Seq, first+1)
				case 2:
					last := m.w.Seq
					must(t, m.reopen())
					m.w.Seq = last
					m.wantState("state at an opening", m.opening.Previous)
				}
				must(t, m.model.Compare(t.Context(), m))
				for range 4 {
					q, selected := drawQuery(random, m.w.Seq, live)
					want(t, fmt.Sprintf("%+v", q), m.pages(q), selected)
				}
			}
			snapshot := m.n.open(readonly.Request(context.Background()), dsn("reader@a/"))
			must(t, m.model.Compare(t.Context(), snapshot))
			m.wantState("state of a snapshot", snapshot.opening.Previous)
			must(t, snapshot.close())
			m.wantTidy()
		})
	}
}

func TestLogWithHiddenRowsCanBeEmptiedAndUsedAgain(t *testing.T) {
	t.Parallel()
	for name, ops := range map[string][]storage.Op{
		"dropped":         {{Kind: storage.Drop, Log: theLog}, rowtest.Create(theLog)},
		"truncated after": {{Kind: storage.TruncateAfter, Log: theLog}},
		"truncated before": {
			{Kind: storage.TruncateBefore, Log: theLog, Seq: 99}, {Kind: storage.TruncateAfter, Log: theLog},
		},
	} {
		subtest(t, name, func(t *testing.T) {
			m := newModelled(t, nil)
			m.holdBackground()
			m.write(m.w.Append(theLog, 30, 10))
			m.hide(storage.Range{First: 2, Last: 25})
			m.write(ops...)
			want(t, "the rows are left to the background", strings.HasPrefix(m.rows(), "30 rows"), true)
			must(t, m.reopen())
			m.w.Seq = 0
			m.write(m.w.Append(theLog, 3, 20), rowtest.Create(storage.LogID{3}), m.w.Append(storage.LogID{3}, 1, 5))
			want(t, "records", m.read(), "[1 2 3]")
			m.wantTidy()
		})
	}
}

func TestCloseCountsNoHiddenRowsAndTheNextOpeningDeletesThem(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newModelled(t, nil)
		m.holdBackground()
		m.write(m.w.Append(theLog, 5, 10))
		m.hide(storage.Range{First: 2, Last: 3})
		m.closed = true
		state, err := m.Close(t.Context())
		must(t, err)
		m.wantState("state at the end", state)
		m.n.db.onStatement(nil)
		m.store = m.n.open(context.Background(), dsn("owner@a/"))
		want(t, "tables before any tick", m.rows(), "3 rows, 0 tasks")
	})
}

func TestTransactionDeletesOnlyWhatItCanAfford(t *testing.T) {
	t.Parallel()
	const large = "UPDATE records SET size = 1 << 20 WHERE log = 2 AND seq <= 9"
	const counted = "; UPDATE logs SET bytes = 9 << 20 WHERE no = 2"
	all := storage.Op{Kind: storage.TruncateBefore, Log: theLog, Seq: 11}
	nine := remove(false, storage.Range{First: 1, Last: 9})
	for name, test := range map[string]struct {
		sizes    string
		op       storage.Op
		appended int // bytes, in the same batch
		want     string
	}{
		"small records": {"SELECT 1", nine, 0, "1 rows, 0 tasks"},
		"a small log":   {"SELECT 1", all, 0, "0 rows, 0 tasks"},
		"large records": {
			large + counted, remove(false, storage.Range{First: 1, Last: 10}), 0, "10 rows, 1 tasks",
		},
		"some large records": {
			large + counted, remove(false, storage.Range{First: 1, Last: 7}), 0, "3 rows, 0 tasks",
		},
		"a large log":               {large + counted, all, 0, "10 rows, 1 tasks"},
		"records above the average": {large, nine, 0, "10 rows, 1 tasks"},
		"beside a large append":     {large, nine, 600 << 10, "2 rows, 0 tasks"},
	} {
		subtest(t, name, func(t *testing.T) {
			m := newModelled(t, nil)
			m.write(m.w.Append(theLog, 10, 10))
			m.n.db.execute(test.sizes)
			must(t, m.reopen())
			m.holdBackground()
			m.w.Seq = 10
			ops := []storage.Op{test.op}
			if test.appended > 0 {
				ops = append(ops, m.w.Append(theLog, 1, test.appended))
			}
			m.write(ops...)
			want(t, "tables", m.rows(), test.want)
		})
	}
}

func TestBackgroundDeletesInShortTransactionsAndLeavesTimeForBatches(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		step    time.Duration
		writing bool
		want    string
	}{
		"fast":           {0, false, "1 in 0s"},
		"slow":           {25 * time.Millisecond, false, "5 in 100ms"},
		"beside batches": {25 * time.Millisecond, true, "5 in 150ms"},
	} {
		subtest(t, name, func(t *testing.T) {
			m := newModelled(t, nil)
			m.write(m.w.Append(theLog, 21, 10))
			m.n.db.execute("UPDATE records SET size = 4 << 20 WHERE log = 2 AND seq <= 3") // each makes a step
			var commits atomic.Int64
			var lastCommit atomic.Pointer[time.Time]
			var reaping atomic.Bool
			m.n.db.onStatement(func(_ context.Context, _ *session, text string) error {
				switch {
				case strings.Contains(text, nextTask):
					reaping.Store(true)
				case text == "COMMIT" && reaping.Swap(false):
					commits.Add(1)
					lastCommit.Store(new(time.Now()))
				case strings.HasPrefix(text, "DELETE FROM records"):
					time.Sleep(test.step)
				}
				return nil
			})
			began := time.Now()
			m.w.Must(t, remove(false, storage.Range{First: 1, Last: 20}))
			for i := 0; test.writing && i < 2; i++ {
				synctest.Wait()
				must(t, m.append())
			}
			elapse(time.Second)
			want(t, "transactions", fmt.Sprint(commits.Load(), " in ", lastCommit.Load().Sub(began)), test.want)
		})
	}
}

// Each statement of a reader that counts hidden rows fails in turn.
func TestNoFailureAroundHiddenRowsIsLost(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newModelled(t, withoutPipeline)
		m.holdBackground()
		m.write(m.w.Append(theLog, 40, 10))
		m.hide(storage.Range{First: 2, Last: 20}, storage.Range{First: 30, Last: 35})
		untilUndisturbed := func(name string, run func() error) {
			for failing := int64(1); ; failing++ {
				var calls atomic.Int64
				m.n.db.onStatement(func(_ context.Context, _ *session, text string) error {
					if strings.Contains(text, nextTask) {
						return errors.New("the background is held")
					}
					mayFail := text != "ROLLBACK" && text != "SHOW STANDING" && !strings.Contains(text, "MAX(version)")
					if mayFail && calls.Add(1) == failing {
						return errRefused
					}
					return nil
				})
				err := run()
				if calls.Load() < failing {
					must(t, err)
					return
				}
				want(t, fmt.Sprint(name, " reports the failure of statement ", failing), errors.Is(err, errRefused),
					true)
				m.holdBackground()
				must(t, m.reopen())
				synctest.Wait()
			}
		}
		untilUndisturbed("listing", func() error {
			_, err := m.Logs(t.Context(), theLog, 1)
			return err
		})
		untilUndisturbed("snapshot", func() error {
			s, err := m.n.tryOpen(readonly.Request(context.Background()), dsn("reader@a/"))
			if err == nil {
				must(t, s.close())
			}
			return err
		})
		m.wantTidy()
	})
}
