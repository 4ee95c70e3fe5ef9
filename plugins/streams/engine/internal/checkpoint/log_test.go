package checkpoint

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/pagecache"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/sdk/storage"
)

// writtenLog is a stream's index with the checkpoint records that a store would hold for it.
type writtenLog struct {
	Stream
	log      Log
	records  []storage.Record
	tuning   Tuning
	subjects int
	reads    int // of pages and summaries
}

var (
	withoutPages = Tuning{ChunkMessages: 10, ChunkBytes: 1 << 20, MinLogBytes: 200}
	withPages    = Tuning{
		ChunkMessages: 10, ChunkBytes: 1 << 20, MinLogBytes: 200, PageMessages: 16, MinExtent: 20, MaxExtent: 200,
	}
)

func newWrittenLog(tuning Tuning, subjects int) *writtenLog {
	w := &writtenLog{tuning: tuning, subjects: subjects}
	w.Stream = Stream{Index: index.New(pagecache.New(1000)), Store: &Store{Reader: recordReader{log: w}}}
	return w
}

// recordReader reads the records of a writtenLog.
type recordReader struct {
	storage.Reader
	log *writtenLog
}

func (r recordReader) Read(_ context.Context, q *storage.Query, f *storage.Frame) error {
	f.Reset()
	r.log.reads += len(q.Seqs)
	for _, record := range r.log.records {
		if slices.Contains(q.Seqs, record.Seq) || len(q.Seqs) == 0 && record.Seq >= q.From {
			f.Records = append(f.Records, record)
		}
	}
	slices.SortStableFunc(f.Records, func(a, b storage.Record) int {
		return slices.Index(q.Seqs, a.Seq) - slices.Index(q.Seqs, b.Seq)
	})
	return nil
}

// restore returns the index and the state of the log as a restart finds them.
func (w *writtenLog) restore() (*index.Index, Log, error) {
	x := index.New(pagecache.New(1000))
	messages := &storage.LogState{First: w.First, Last: w.Last}
	log, err := Load(context.Background(), w.Store, x, w.log.lastRecord, messages)
	return x, log, err
}

// step appends and removes random messages, and writes the resulting update.
func (w *writtenLog) step(random *rand.Rand) {
	x := w.Index
	for range random.IntN(40) {
		w.Last += 1 + random.Uint64N(2)
		subject := fmt.Append(nil, "a.", random.IntN(w.subjects))
		x.Add(w.Last, subject, index.NewSize(random.IntN(500), random.IntN(2) == 0))
	}
	var removed []storage.Range
	for seq := x.Next(random.Uint64N(w.Last+1), nil); seq != 0 && len(removed) < 5; seq = x.Next(seq+3, nil) {
		x.Remove(seq)
		removed = append(removed, storage.Range{First: seq, Last: seq})
	}
	if random.IntN(100) == 0 {
		x.RemoveBefore(w.Last + 1 - min(w.Last, random.Uint64N(2)*300))
	}
	w.write(removed, Occasion(random.IntN(3)))
}

func (w *writtenLog) write(removed []storage.Range, o Occasion) {
	w.First = cmp.Or(w.Index.Next(0, nil), w.Last+1)
	update := w.log.Next(nil, w.Stream, removed, &w.tuning, o)
	w.records = append(w.records, update.Extent...)
	if len(update.Record.Payload) > 0 {
		w.records = append(w.records, update.Record)
	}
	w.records = slices.DeleteFunc(w.records, func(r storage.Record) bool {
		return r.Seq < update.TruncateBefore ||
			slices.ContainsFunc(update.Remove, func(gone storage.Range) bool { return gone.Contains(r.Seq) })
	})
	if update.Written != nil {
		update.Written()
	}
}

func describe(x *index.Index, upTo uint64) string {
	var text strings.Builder
	for m := range x.Messages(0, nil) {
		if m.Seq <= upTo {
			fmt.Fprintln(&text, m.Seq, string(x.Name(m.Subject)), m.Size)
		}
	}
	return text.String()
}

// Through appends, removals, purges and compactions, the log restores exactly the messages that it covers.
func TestLogRestoresTheIndex(t *testing.T) {
	t.Parallel()
	for name, w := range map[string]*writtenLog{
		"chunks": newWrittenLog(withoutPages, 3000), "pages": newWrittenLog(withPages, 3000),
		"pages of few subjects": newWrittenLog(withPages, 2),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(1, 2))
			for step := range 2000 {
				w.step(random)
				if step%20 != 0 {
					continue
				}
				restored, log, err := w.restore()
				if err != nil || log.Covered() != w.log.Covered() ||
					describe(restored, w.Last) != describe(w.Index, log.Covered()) {
					t.Fatalf("step %d: restored %d messages up to %d: %v", step, restored.Len(), log.Covered(), err)
				}
				w.checkNoneIsLeftOver(t)
				if step%100 == 0 { // go on from the restored state
					for m := range w.Index.Messages(log.Covered()+1, nil) {
						restored.Add(m.Seq, w.Index.Name(m.Subject), m.Size)
					}
					w.Index, w.log = restored, log
				}
			}
			if w.records[0].Seq == 1 {
				t.Error("the log was never truncated")
			}
		})
	}
}

func (w *writtenLog) checkNoneIsLeftOver(t *testing.T) {
	t.Helper()
	for _, r := range w.records {
		owns := func(x *extent) bool { return x.records.Contains(r.Seq) }
		if r.Seq < w.log.start.record && !slices.ContainsFunc(w.log.extents, owns) {
			t.Fatalf("record %d is obsolete, and was not removed", r.Seq)
		}
	}
}

func TestRestartReadsOnlySummariesAndChangedPages(t *testing.T) {
	t.Parallel()
	w := newWrittenLog(withPages, 5)
	for range 10_000 {
		w.Last++
		w.Index.Add(w.Last, fmt.Append(nil, "a.", w.Last%5), 10)
		w.write(nil, Busy)
	}
	w.Index.Remove(5050)
	w.write([]storage.Range{{First: 5050, Last: 5050}}, Busy)
	w.reads = 0
	restored, log, err := w.restore()
	if want := 1 + len(log.extents) + 1; err != nil || w.reads != want || len(log.extents) < 45 {
		t.Errorf("%d records were read for %d extents: %v", w.reads, len(log.extents), err)
	}
	if restored.Contains(5050) || !restored.Contains(5051) {
		t.Error("the removal was not restored")
	}
}

// A malformed record is an error and never a panic.
func FuzzReader(f *testing.F) {
	w := newWrittenLog(withPages, 30)
	for random := rand.New(rand.NewPCG(1, 2)); len(w.log.extents) == 0; {
		w.step(random)
	}
	for i, r := range w.records {
		f.Add(uint(i), r.Payload)
	}
	f.Fuzz(func(t *testing.T, at uint, payload []byte) {
		changed := newWrittenLog(withPages, 30)
		changed.log.lastRecord, changed.First = w.log.lastRecord, w.First
		changed.Last, changed.records = 5000, slices.Clone(w.records)
		changed.records[at%uint(len(w.records))].Payload = payload
		if x, _, err := changed.restore(); err == nil && uint64(x.NumSubjects()) > x.Len() {
			t.Errorf("%d subjects for %d messages", x.NumSubjects(), x.Len())
		}
	})
}
