package rowstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/readonly"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// wholeRecords is the beginning of the statement that fetches the records which a probe has left out.
const wholeRecords = "SELECT seq, time, subject, header, payload, sum FROM"

// queries read the sequences 1 to 6 in each of the three ways, two large records at a time.
var queries = map[string]storage.Query{
	"forward":  {MaxBytes: 2100},
	"backward": {MaxBytes: 2100, Reverse: true},
	"listed":   {MaxBytes: 2100, Seqs: []uint64{3, 4, 1, 2, 5, 6}},
}

func TestRecordsThatAreRemovedDuringAReadLeaveItsPage(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		query   string
		removed storage.Range
		want    string
	}{
		"the first":        {"forward", storage.Range{First: 1, Last: 1}, "[2 3 4 5 6]"},
		"all":              {"forward", storage.Range{First: 1, Last: 2}, "[3 4 5 6]"},
		"all, backward":    {"backward", storage.Range{First: 5, Last: 6}, "[4 3 2 1]"},
		"all, from a list": {"listed", storage.Range{First: 3, Last: 4}, "[1 2 5 6]"},
	} {
		subtest(t, name, func(t *testing.T) {
			m := newModelled(t, nil)
			m.write(m.w.Append(theLog, 6, 1000))
			var removed atomic.Bool
			m.n.db.onStatement(func(_ context.Context, _ *session, text string) error {
				if strings.HasPrefix(text, wholeRecords) && !removed.Swap(true) {
					return m.w.Try(remove(false, test.removed))
				}
				return nil
			})
			want(t, "records", m.pages(queries[test.query]), test.want)
		})
	}
}

func TestReadEndsBeforeDamageAndFailsWithAnyStatement(t *testing.T) {
	t.Parallel()
	for name, q := range queries {
		subtest(t, name, func(t *testing.T) {
			m := newModelled(t, nil)
			m.write(m.w.Append(theLog, 6, 1000))
			q.Log = theLog
			var f storage.Frame
			for _, failing := range []string{"CASE WHEN", wholeRecords} {
				m.n.db.failing(failing, 1, errRefused)
				wantError(t, m.Read(t.Context(), &q, &f), errRefused.Error())
				want(t, "records of a failed read", len(f.Records), 0)
			}
			must(t, m.Read(t.Context(), &q, &f))
			first, second := f.Records[0].Seq, f.Records[1].Seq
			m.n.db.execute("UPDATE records SET time = 0 WHERE seq = ?", second)
			must(t, m.Read(t.Context(), &q, &f))
			next := map[bool]uint64{true: 1, false: second}[name == "listed"]
			want(t, "page", []any{len(f.Records), f.Records[0].Seq, f.More, f.Next}, []any{1, first, true, next})
		})
	}
}

func TestPageTakesFewStatements(t *testing.T) {
	t.Parallel()
	var listed []uint64
	for seq := range uint64(200) {
		listed = append(listed, seq+1)
	}
	for name, test := range map[string]struct {
		query               storage.Query
		records, statements int
	}{
		"small records":         {storage.Query{To: 200}, 200, 1},
		"listed small records":  {storage.Query{Seqs: listed}, 200, 1},
		"the first of a list":   {storage.Query{Seqs: listed, MaxRecords: 5}, 5, 1},
		"one large record":      {storage.Query{From: 202, MaxBytes: 10}, 1, 1},
		"small and large":       {storage.Query{From: 191, MaxBytes: 30 << 10}, 11, 2},
		"exactly the page size": {storage.Query{MaxBytes: 60}, 2, 2},
		"beyond the end":        {storage.Query{From: 300}, 0, 0},
	} {
		for way, change := range map[string]func(*rowstore.Config){"arrays": nil, "lists": withoutArrays} {
			subtest(t, name+"/"+way, func(t *testing.T) {
				m := newModelled(t, change)
				m.w.Must(t, m.w.Append(theLog, 200, 10), m.w.Append(theLog, 2, 20<<10))
				statements := m.n.db.counting("FROM records")
				q := test.query
				q.Log = theLog
				var f storage.Frame
				must(t, m.Read(t.Context(), &q, &f))
				want(t, "records and statements", []any{len(f.Records), statements.Load()},
					[]int{test.records, test.statements})
			})
		}
	}
}

func TestNumbersMayArriveAsTextButNotAsAnythingElse(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		s := n.owner()
		n.db.execute("UPDATE records SET time = CAST(time AS TEXT), sum = CAST(sum AS BLOB)")
		want(t, "records", s.read(), "[1]")
		for _, value := range []string{"NULL", "'noon'"} {
			n.db.execute("UPDATE records SET time = " + value)
			wantError(t, errors.New(s.read()), "is no integer of a record")
		}
		s.w.Must(t, put("a", 1, 0))
		n.db.execute("UPDATE documents SET revision = 'first'; UPDATE logs SET count = 'one'")
		_, err := s.Documents(t.Context(), nil, nil, 9)
		wantError(t, err, "listing documents")
		_, err = s.Logs(t.Context(), theLog, 9)
		wantError(t, err, "listing logs")
	})
}

func TestCheckInSmallSlicesFindsEachDamageOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newModelled(t, nil)
		ops := []storage.Op{m.w.Append(theLog, 6, 10)}
		for i := range 260 {
			ops = append(ops, put(fmt.Sprintf("%03d", i), 1, 0))
			ops[len(ops)-1].Conditional = false
		}
		m.write(ops...)
		m.n.db.execute(`UPDATE records SET time = 0 WHERE seq IN (2, 6); DELETE FROM records WHERE seq = 4;
			UPDATE logs SET last = 5 WHERE no = 1;
			UPDATE documents SET revision = 2 WHERE name IN (x'303030', x'323539');
			DELETE FROM documents WHERE name = x'303031'`)
		for _, budget := range []int64{200, 1 << 20} {
			var found []string
			slices := 0
			for cursor := []byte(nil); slices == 0 || cursor != nil; slices++ {
				slice, err := m.Check(t.Context(), cursor, budget)
				must(t, err)
				want(t, "a slice keeps to its budget", slice.Bytes < budget+200, true)
				for _, damage := range slice.Damage {
					found = append(found, strings.TrimPrefix(damage.Where, "table "))
				}
				cursor = slice.Cursor
			}
			want(t, "damage", strings.Join(found, "; "), "records, log = 2 and seq = 2; records, log = 2 and seq = 6; "+
				`logs, no = 2; logs, no = 1; documents, name = "000"; documents, name = "259"; documents, name = "001"`)
			want(t, "one slice is enough", slices == 1, budget > 200)
		}
	})
}

func TestLargeRecordsShareNoStatementBeyondItsLimit(t *testing.T) {
	t.Parallel()
	for way, change := range map[string]func(*rowstore.Config){"arrays": nil, "lists": withoutArrays} {
		subtest(t, way, func(t *testing.T) {
			m := newModelled(t, change)
			inserts := m.n.db.counting("INTO records")
			m.w.Must(t, m.w.Append(theLog, 61, 10))
			want(t, "statements for small records", inserts.Swap(0), map[string]int{"arrays": 1, "lists": 3}[way])
			m.w.Must(t, m.w.Append(theLog, 1, 4<<20), m.w.Append(theLog, 10, 10))
			want(t, "statements for a large one and small ones", inserts.Load(), 2)
			want(t, "tables", m.rows(), "72 rows, 0 tasks")
		})
	}
}

func TestEmbeddedDatabaseIsOpenedForReadingWithoutAnEpoch(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		must(t, n.owner().close())
		n.change = func(c *rowstore.Config) { c.Dialect.Embedded = true }
		s := n.open(readonly.Request(context.Background()), dsn("reader@a/"))
		want(t, "opening", []any{s.opening.Unwritable, s.opening.Class},
			[]any{readonly.ErrRequested, storage.SurvivesPower})
		want(t, "records and epoch", []any{s.read(), n.db.value("SELECT epoch FROM store")}, "[[1] 1]")
	})
}

func TestDatabaseThatIsNotDurableIsRefusedButOneWithoutLabelsIsNot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		n.change = func(c *rowstore.Config) {
			c.Dialect.Prepare = func(context.Context, *sql.Conn) (storage.Class, error) {
				return 0, rowstore.NotDurable("fsync is off", "")
			}
		}
		for _, ctx := range []context.Context{context.Background(), readonly.Request(context.Background())} {
			_, err := n.tryOpen(ctx, dsn("owner@a/"))
			wantError(t, err, "may lose what it has committed: fsync is off")
		}
		n.change = func(c *rowstore.Config) {
			c.Dialect.Label = func(context.Context, *sql.Conn, string) error { return errRefused }
		}
		want(t, "records", n.owner().read(), "[1]")
		want(t, "warnings", n.logged("Cannot label the database connection"), 1)
	})
}
