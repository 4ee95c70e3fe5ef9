package checkpoint

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/engine/internal/index"
	"github.com/trellismq/trellis/sdk/storage"
)

// writtenLog is a stream's index with the checkpoint records that a store would hold for it.
type writtenLog struct {
	Stream
	log     Log
	records []storage.Record
}

// step appends and removes random messages, and writes the resulting update.
func (w *writtenLog) step(random *rand.Rand) {
	x := w.Index
	for range random.IntN(40) {
		w.Last += 1 + random.Uint64N(2)
		x.Add(w.Last, fmt.Append(nil, "a.", random.IntN(3000)), index.NewSize(random.IntN(500), random.IntN(2) == 0))
	}
	var removed []storage.Range
	for seq := x.Next(random.Uint64N(w.Last+1), nil); seq != 0 && len(removed) < 5; seq = x.Next(seq+3, nil) {
		x.Remove(seq)
		removed = append(removed, storage.Range{First: seq, Last: seq})
	}
	if random.IntN(100) == 0 {
		x.RemoveBefore(w.Last + 1 - min(w.Last, random.Uint64N(2)*300))
	}
	if w.First = x.Next(0, nil); w.First == 0 {
		w.First = w.Last + 1
	}
	update := w.log.Next(nil, w.Stream, removed, Tuning{ChunkMessages: 10, MinLogBytes: 200}, false)
	if len(update.Record.Payload) > 0 {
		w.records = append(w.records, update.Record)
	}
	w.records = slices.DeleteFunc(w.records, func(r storage.Record) bool { return r.Seq < update.TruncateBefore })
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
	random := rand.New(rand.NewPCG(1, 2))
	w := writtenLog{Stream: Stream{Index: index.New()}}
	for step := range 2000 {
		if w.step(random); step%20 != 0 {
			continue
		}
		reader, restored := NewReader(w.log.lastRecord, w.Last), index.New()
		for i := range w.records {
			if err := reader.Read(&w.records[i]); err != nil {
				t.Fatal(err)
			}
		}
		log, err := reader.Restore(restored, w.First)
		if err != nil || log.Covered() != w.log.Covered() ||
			describe(restored, w.Last) != describe(w.Index, log.Covered()) {
			t.Fatalf("step %d: restored %d messages up to %d: %v", step, restored.Len(), log.Covered(), err)
		}
	}
	if w.records[0].Seq == 1 {
		t.Error("the log was never truncated")
	}
}

// A malformed record is an error and never a panic.
func FuzzReader(f *testing.F) {
	w := writtenLog{Stream: Stream{Index: index.New()}}
	for random := rand.New(rand.NewPCG(1, 2)); len(w.records) == 0; {
		w.step(random)
	}
	f.Add(w.records[0].Payload)
	f.Fuzz(func(t *testing.T, payload []byte) {
		reader, x := NewReader(1, 5000), index.New()
		if reader.Read(&storage.Record{Seq: 1, Payload: payload}) != nil {
			return
		}
		if _, err := reader.Restore(x, 1); err == nil && uint64(x.NumSubjects()) > x.Len() {
			t.Errorf("%d subjects for %d messages", x.NumSubjects(), x.Len())
		}
	})
}
