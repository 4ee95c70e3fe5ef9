package segment

import (
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
)

// placed are records as the journal tells of them when they lie elsewhere.
func placed(t *testing.T, first uint64, records []byte) *frame.Records {
	t.Helper()
	var list []storage.Record
	for seq, rest := first, records; len(rest) > 0; seq++ {
		size, _ := frame.RecordSize(rest)
		var r storage.Record
		if !frame.Parse(rest[:size], seq, 0, &r) {
			t.Fatalf("record %d is not whole", seq)
		}
		list, rest = append(list, r), rest[size:]
	}
	op := read(t, frame.Append(nil, &storage.Batch{Ops: []storage.Op{{Kind: storage.Append, Records: list}}}))
	b, start := frame.Begin(nil)
	b = frame.AppendPlaced(b, op, &op.Records, frame.Place{})
	frame.End(b, start)
	return &read(t, b).Records
}

// read reads the only operation of a frame.
func read(t *testing.T, b []byte) *frame.Op {
	t.Helper()
	one, _, err := frame.Cut(b)
	if err != nil {
		t.Fatal(err)
	}
	reader, op := frame.Read(one), new(frame.Op)
	if _, err := reader.Next(op); err != nil {
		t.Fatal(err)
	}
	return op
}

// Rows come between what the segment writes itself, are as long as it takes, and are there when the segment is loaded.
func TestRow(t *testing.T) {
	f := files(t, faulty.New())
	s := New(Head{File: 1, Life: 77}, 4<<20)
	s.Add(1, record(1, 100))
	s.Mark()
	s.flush(t, f)
	sizes := []int{3 * chunkSize, 10, 5000, chunkSize - frame.HeaderSize, 1}
	for first := uint64(2); first < 12; first += 5 {
		row := s.Row()
		var all []byte
		for i, size := range sizes {
			all = append(all, record(first+uint64(i), size)...)
		}
		records := placed(t, first, all)
		offset := row.Add(all)
		row.Close()
		rows := f.Rows(first > 2)
		rows.Begin(row)
		loose, err := rows.End()
		if err != nil || (len(loose) > 0) != (first == 2) {
			t.Fatalf("%d files are not durable, %v", len(loose), err)
		}
		if err := f.Settle(loose); err != nil {
			t.Fatal(err)
		}
		if s.Count() != int(first)-1 {
			t.Errorf("%d records before the row is adopted", s.Count())
		}
		if !s.Adopt(offset, records) {
			t.Fatal("not adopted")
		}
	}
	s.Add(12, record(12, 100))
	s.Seal()
	s.flush(t, f)
	again, err := restored(t, s, f)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []*Segment{s, again} {
		file, err := f.Use(1, 0)
		if err != nil {
			t.Fatal(err)
		}
		n := 0
		s.Ascend(0, func(p Place) bool {
			b := make([]byte, p.To-p.From)
			if _, err := file.ReadAt(b, int64(p.From)); err != nil {
				t.Fatal(err)
			}
			var r storage.Record
			if !frame.Parse(b, p.Seq, s.Salt(), &r) {
				t.Errorf("record %d is not what it was", p.Seq)
			}
			n++
			return true
		})
		if err := f.Done(file); err != nil || n != 12 {
			t.Errorf("%d records, %v", n, err)
		}
	}
	if s.Adopt(5, placed(t, 13, record(13, 100))) {
		t.Error("a record was adopted where there is none")
	}
}
