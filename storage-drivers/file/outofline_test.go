package file

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// row appends records of 1,000 bytes to a log: so many that they are placed.
func row(log storage.LogID, first, last uint64) storage.Op {
	op := storage.Op{Kind: storage.Append, Log: log}
	for seq := first; seq <= last; seq++ {
		r := storage.Record{Seq: seq, Subject: []byte("a.b"), Payload: bytes.Repeat([]byte{byte(seq)}, 1000)}
		r.Sum = storage.RecordSum(&r)
		op.Records = append(op.Records, r)
	}
	return op
}

// Large rows of records are written once, and not to the journal as well.
func TestPlacedRecordsAreWrittenOnce(t *testing.T) {
	log := storage.LogID{1}
	d := faulty.New()
	s := start(t, d)
	s.must(t, storage.Op{Kind: storage.Create, Log: log}, one(log, 1))
	d.Record()
	s.must(t, row(log, 2, 11))
	written := int64(0)
	for _, op := range d.History() {
		if op.Kind == faulty.Write {
			written += op.Size
		}
	}
	if least := int64(10_000); written < least || written > least+5*4096 {
		t.Errorf("%d bytes are written for %d", written, least)
	}
	var f storage.Frame
	if err := s.Read(t.Context(), &storage.Query{Log: log, Fields: storage.AllFields}, &f); err != nil || len(f.Records) != 11 {
		t.Errorf("%d records, want 11: %v", len(f.Records), err)
	}
}

// Where placed records are not what they were after a crash, it depends on what came after them: others tell that they had been durable, and only the one
// that changed is damaged. Otherwise their batch may never have been whole.
func TestPlacedRecordsAreDamaged(t *testing.T) {
	log := storage.LogID{1}
	for _, c := range []struct {
		name    string
		seq     byte // the record that is damaged
		last    uint64
		damaged storage.Range
	}{
		{"in the middle", 5, 20, storage.Range{First: 5, Last: 5}},
		{"at the end", 15, 10, storage.Range{}},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := faulty.New()
			s := start(t, d)
			s.must(t, storage.Op{Kind: storage.Create, Log: log})
			s.must(t, row(log, 1, 10))
			s.must(t, row(log, 11, 20))
			crashed := d.Crash(faulty.LoseNothing())
			damaged := false
			for name := range crashed.Files() {
				at := bytes.Index(crashed.Bytes(name), bytes.Repeat([]byte{c.seq}, 1000))
				if !strings.Contains(name, "segment") || at < 0 {
					continue
				}
				damaged = true
				if err := crashed.Flip(name, int64(at)+500, 1); err != nil {
					t.Fatal(err)
				}
			}
			if !damaged {
				t.Fatal("the record is in no segment")
			}
			s = start(t, crashed)
			state := s.state(t, log)
			if state.Last != c.last || c.damaged.First > 0 != slices.Contains(state.Damage, c.damaged) {
				t.Errorf("%+v", state)
			}
			if (state.Cut != nil) != (c.last < 20) {
				t.Errorf("the log has cut %+v", state.Cut)
			}
			s.must(t, row(log, 21, 30))
		})
	}
}
