package postgres

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowtest"
	"github.com/trellismq/trellis/test/kit/poll"
)

func TestStaleStatisticsCauseNoScans(t *testing.T) {
	t.Parallel()
	pool := pooler(t, "server_lifetime=0") // a session reports its counts when it ends
	const fill = "INSERT INTO {records} SELECT 0, n, 0, '', '', '', 0, 0 FROM generate_series(1, 3000) n"
	const drain, analyze = "DELETE FROM {records} WHERE seq > 1", "ANALYZE {records}"
	for state, statements := range map[string][]string{
		"never analysed":        nil,
		"nearly empty":          {fill, drain, "VACUUM ANALYZE {records}"},
		"full of dead rows":     {fill, drain, analyze},
		"with only another log": {fill, analyze},
	} {
		for route, dsn := range map[string]string{"direct": server.DSN, "pooled": pool.DSN} {
			t.Run(state+", "+route, func(t *testing.T) { testNoScans(t, dsn, statements) })
		}
	}
}

// testNoScans works on a short queue until plans may be cached, and then on a long one.
func testNoScans(t *testing.T, dsn string, preparation []string) {
	const rounds, jobs, backlog = 7, 40, 50_000
	var log storage.LogID
	settings, _ := pooledSettings(dsn, "interval")
	store, opening := subject.Open(t, settings)
	subject.Execute(t, settings, "ALTER TABLE {records} SET (autovacuum_enabled = off)")
	subject.Execute(t, settings, preparation...)
	w := rowtest.NewWriter(store, opening, 0)
	w.Must(t, rowtest.Create(log))
	work := func(first uint64) {
		var seqs []uint64
		scattered := storage.Op{Kind: storage.Remove, Log: log}
		for seq := first + 1; seq < first+jobs; seq += 2 {
			seqs = append(seqs, seq)
			scattered.Ranges = append(scattered.Ranges, storage.Range{First: seq, Last: seq})
		}
		for _, q := range []storage.Query{{From: first, To: first}, {Seqs: seqs[:1]}, {Seqs: seqs}} {
			var f storage.Frame
			if err := store.Read(t.Context(), &q, &f); err != nil || len(f.Records) != max(len(q.Seqs), 1) {
				t.Fatalf("%d records of %+v: %v", len(f.Records), q, err)
			}
		}
		w.Must(t, scattered)
		w.Must(t, storage.Op{Kind: storage.TruncateBefore, Log: log, Seq: first + jobs - 2})
	}
	for range rounds {
		w.Must(t, w.Append(log, jobs, 1))
		work(w.Seq - jobs + 1)
	}
	w.Must(t, w.Append(log, backlog, 1))
	for round := range uint64(3) {
		work(w.Seq - backlog + 1 + round*jobs)
	}
	closed(t, store, nil)

	query := func(text string) string {
		return queryText(t, server.DSN, rowtest.Named(t, Driver{}, settings, text)[0])
	}
	const counts = " FROM pg_stat_user_tables WHERE relname = '{records}'"
	poll.Until(t, func() error {
		open := query("SELECT COUNT(*) FROM pg_stat_activity WHERE application_name = 'trellis' AND query ~ '{}'")
		if open != "0" || query(fmt.Sprint("SELECT n_tup_ins > ", backlog, counts)) != "true" {
			return fmt.Errorf("%s sessions have not reported their counts", open)
		}
		return nil
	})
	const read = "SELECT seq_tup_read + idx_tup_fetch"
	if query(fmt.Sprint(read, " < ", 3*backlog, counts)) != "true" {
		t.Errorf("%s rows were read for three rounds beside %d rows", query(read+counts), backlog)
	}
}
