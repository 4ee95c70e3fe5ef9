package format

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"github.com/klauspost/compress/s2"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func drawRange(t *rapid.T, most uint64) storage.Range {
	first := rapid.Uint64Range(1, most).Draw(t, "first")
	return storage.Range{First: first, Last: rapid.Uint64Range(first, most).Draw(t, "last")}
}

func drawRanges(t *rapid.T, most uint64) (set Ranges) {
	for range rapid.IntRange(0, 4).Draw(t, "ranges") {
		set.Add(drawRange(t, most))
	}
	return set
}

func TestAnExtentHasItsRecords(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		b := NewBuilder(nil, 100)
		b.Add(&storage.Record{Seq: 9, Payload: make([]byte, 200)})
		b.DiscardExtent()
		var records []storage.Record
		dead, field := drawRanges(t, 100), rapid.SliceOfN(rapid.Byte(), 1, 30)
		var removed Totals
		seq, first := uint64(0), uint64(0)
		for range rapid.IntRange(1, 30).Draw(t, "records") {
			seq += rapid.SampledFrom([]uint64{1, 1, 1, 3, 1 << 57}).Draw(t, "step")
			r := storage.Record{
				Seq: seq, Time: rapid.Int64().Draw(t, "time"), Sum: rapid.Uint32().Draw(t, "sum"),
				Subject: field.Draw(t, "subject"), Header: field.Draw(t, "header"), Payload: field.Draw(t, "payload"),
			}
			b.Add(&r)
			records = append(records, r)
			if dead.Contains(seq) {
				removed.Add(Totals{1, uint64(r.Size())})
			} else if first == 0 {
				first = seq
			}
		}
		built := b.EndExtent()
		table, err := DecodeTable(built.Stored)
		if err != nil || table.Count(dead) != removed || table.FirstExcept(dead) != first {
			t.Fatalf("table %+v, %v, want %v removed and first %d", table, err, removed, first)
		}
		var got []storage.Record
		for _, info := range table.Blocks {
			stored := bytes.Clone(b.Bytes()[info.Offset:info.End()])
			block, err := DecodeBlock(stored, 0)
			if err != nil || info.Verify(stored) != nil {
				t.Fatalf("block %+v: %v", info, err)
			}
			for i, row := range slices.Collect(info.Rows) {
				r := block.Record(i)
				if row != (Row{r.Seq, r.Time, uint64(r.Size())}) {
					t.Fatalf("row %+v of %+v", row, r)
				}
				got = append(got, r)
			}
			stored[len(stored)/2] ^= 1
			if info.Verify(stored) == nil {
				t.Fatal("a flipped bit passes")
			}
		}
		if !reflect.DeepEqual(got, records) {
			t.Fatalf("%+v, want %+v", got, records)
		}
	})
}

func TestEntriesComeBack(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		n := func() uint64 { return rapid.Uint64().Draw(t, "number") }
		text := func() string { return rapid.String().Draw(t, "text") }
		log, most := storage.LogID{3: byte(n())}, uint64(storage.MaxSequence)
		for _, entry := range []Entry{
			&Head{Position{n(), n()}, Position{n(), n()}, Owner{text(), text(), [2]string{text(), text()}}},
			&Object{n(), text(), n(), Totals{n(), n()}, n()%2 == 0},
			&Extent{
				n(), log, n(), Section{8, 9, uint32(n())}, drawRange(t, most), drawRanges(t, most),
				Totals{n(), n()}, n(), n(),
			},
			&Removal{log, drawRanges(t, most), n()%2 == 0},
			&Patch{log, drawRange(t, most)},
		} {
			encoded := entry.Encode()
			if got, err := DecodeEntry(encoded); err != nil || !reflect.DeepEqual(got, entry) {
				t.Fatalf("%+v, %v, want %+v", got, err, entry)
			}
			if _, err := DecodeEntry(encoded[:len(encoded)-1]); err == nil {
				t.Fatalf("a truncated %T is accepted", entry)
			}
		}
	})
}

func FuzzDecode(f *testing.F) {
	b := NewBuilder(nil, 100)
	b.Add(&storage.Record{Seq: 4, Payload: []byte("payload")})
	f.Add(bytes.Clone(b.block.raw))
	b.endBlock()
	f.Add(b.table)
	f.Add((&Removal{Ranges: Ranges{{First: 1, Last: 2}, {First: 5, Last: 5}}}).Encode())
	f.Fuzz(func(t *testing.T, raw []byte) {
		if entry, err := DecodeEntry(raw); err == nil {
			if again, err := DecodeEntry(entry.Encode()); err != nil || !reflect.DeepEqual(again, entry) {
				t.Errorf("%+v becomes %+v, %v", entry, again, err)
			}
		}
		//lint:ignore SA1019 the stored format requires S2
		stored := s2.Encode(nil, raw)
		if block, err := DecodeBlock(stored, 0); err == nil {
			for _, seq := range block.Seqs() {
				if _, found := block.Find(seq); !found {
					t.Errorf("record %d is listed and not found", seq)
				}
			}
		}
		if table, err := DecodeTable(stored); err == nil {
			if totals := table.Count(Ranges{{First: 2, Last: 5}}); totals.Count > uint64(len(raw)) {
				t.Errorf("%d records in %d bytes", totals.Count, len(raw))
			}
		}
	})
}
