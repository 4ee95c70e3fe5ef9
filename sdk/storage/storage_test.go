package storage

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"strings"
	"testing"
)

func TestRefusal(t *testing.T) {
	records := func(seqs ...uint64) []Record {
		var list []Record
		for _, seq := range seqs {
			list = append(list, Record{Seq: seq, Subject: []byte("a.b"), Header: []byte("h"), Payload: []byte("payload")})
		}
		return list
	}
	document := Document{Key: []byte("key"), Value: []byte("value"), Revision: 1}
	limits := Limits{Batch: 100, Ops: 3, Record: 20, Subject: 8, Header: 4, Document: 6, Key: 5, Label: 4}
	cases := []struct {
		name   string
		ops    []Op
		want   error
		wantOp int
	}{
		{"nothing to do", nil, ErrMalformed, -1},
		{"too many operations", make([]Op, 4), ErrTooLarge, -1},
		{"too many bytes", []Op{{Kind: Append, Records: records(1, 2, 3, 4, 5, 6, 7, 8, 9, 10)}}, ErrTooLarge, -1},
		{"no kind", []Op{{Kind: Create}, {}}, ErrMalformed, 1},
		{"a kind too many", []Op{{Kind: Relabel + 1}}, ErrMalformed, 0},
		{"create", []Op{{Kind: Create, Label: "abcd"}}, nil, 0},
		{"long label", []Op{{Kind: Create, Label: "abcde"}}, ErrTooLarge, 0},
		{"append", []Op{{Kind: Append, Records: records(1, 2, 9)}}, nil, 0},
		{"nothing to append", []Op{{Kind: Append}}, ErrMalformed, 0},
		{"sequence 0", []Op{{Kind: Append, Records: records(0)}}, ErrSequence, 0},
		{"the highest sequence", []Op{{Kind: Append, Records: records(MaxSequence)}}, nil, 0},
		{"above the highest sequence", []Op{{Kind: Append, Records: records(1, MaxSequence+1)}}, ErrSequence, 0},
		{"truncate before all", []Op{{Kind: TruncateBefore, Seq: MaxSequence + 1}}, nil, 0},
		{"truncate before more than all", []Op{{Kind: TruncateBefore, Seq: MaxSequence + 2}}, ErrSequence, 0},
		{"above the highest revision", []Op{{Kind: Put, Document: Document{Key: []byte("k"), Revision: MaxSequence + 1}}}, ErrMalformed, 0},
		{"a sequence twice", []Op{{Kind: Append, Records: records(3, 3)}}, ErrSequence, 0},
		{"sequences fall", []Op{{Kind: Repair, Records: records(3, 2)}}, ErrSequence, 0},
		{"large record", []Op{{Kind: Append, Records: []Record{{Seq: 1, Payload: make([]byte, 21)}}}}, ErrTooLarge, 0},
		{"large subject", []Op{{Kind: Append, Records: []Record{{Seq: 1, Subject: make([]byte, 9)}}}}, ErrTooLarge, 0},
		{"large header", []Op{{Kind: Append, Records: []Record{{Seq: 1, Header: make([]byte, 5)}}}}, ErrTooLarge, 0},
		{"remove", []Op{{Kind: Remove, Ranges: []Range{{1, 1}, {3, 9}}}}, nil, 0},
		{"nothing to remove", []Op{{Kind: Remove}}, ErrMalformed, 0},
		{"ranges overlap", []Op{{Kind: Remove, Ranges: []Range{{1, 3}, {3, 9}}}}, ErrMalformed, 0},
		{"an empty range", []Op{{Kind: Remove, Ranges: []Range{{4, 3}}}}, ErrMalformed, 0},
		{"put", []Op{{Kind: Put, Document: document}}, nil, 0},
		{"no revision", []Op{{Kind: Put, Document: Document{Key: []byte("k")}}}, ErrMalformed, 0},
		{"large document", []Op{{Kind: Put, Document: Document{Key: []byte("k"), Value: make([]byte, 7), Revision: 1}}}, ErrTooLarge, 0},
		{"long key", []Op{{Kind: Delete, Document: Document{Key: []byte("sixsix")}}}, ErrTooLarge, 0},
		{"no key", []Op{{Kind: Delete}}, ErrMalformed, 0},
		{"truncations and the like", []Op{{Kind: TruncateBefore, Seq: 7}, {Kind: TruncateAfter}, {Kind: Accept}}, nil, 0},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			err := (&Batch{Number: 5, Ops: c.ops}).Refusal(limits)
			if !errors.Is(err, c.want) {
				t.Fatalf("refused with %v, want %v", err, c.want)
			}
			var refused *RefusedError
			if c.want != nil && (!errors.As(err, &refused) || refused.Op != c.wantOp || refused.Number != 5) {
				t.Errorf("%#v is not about operation %d", err, c.wantOp)
			}
		})
	}
}

// A sum must not be right for anything but the record it was made for.
func TestRecordSum(t *testing.T) {
	record := Record{Seq: 7, Time: 11, Subject: []byte("orders.new"), Header: []byte("NATS/1.0\r\n\r\n"), Payload: []byte("payload")}
	record.Sum = RecordSum(&record)
	changes := map[string]func(r *Record){
		"sequence": func(r *Record) { r.Seq++ },
		"time":     func(r *Record) { r.Time-- },
		"subject":  func(r *Record) { r.Subject = []byte("orders.neW") },
		"header":   func(r *Record) { r.Header = nil },
		"payload":  func(r *Record) { r.Payload = []byte("Payload") },
		"a byte of the subject in the header": func(r *Record) {
			r.Subject, r.Header = r.Subject[:9], append([]byte("w"), r.Header...)
		},
		"a byte of the header in the payload": func(r *Record) {
			r.Payload = append([]byte{r.Header[11]}, r.Payload...)
			r.Header = r.Header[:11]
		},
	}
	if !record.Intact() {
		t.Error("the record itself is not intact")
	}
	for name, change := range changes {
		changed := record
		change(&changed)
		if changed.Intact() {
			t.Errorf("%s: still intact", name)
		}
	}
}

// The sums are plain CRC-32C, which every language has a library for.
func TestSumsAreCRC32C(t *testing.T) {
	record := Record{Seq: 1<<40 + 7, Time: -11, Subject: []byte("orders.new"), Header: []byte("header"), Payload: []byte("payload")}
	var bytes []byte
	bytes = binary.LittleEndian.AppendUint64(bytes, record.Seq)
	bytes = binary.LittleEndian.AppendUint64(bytes, uint64(record.Time))
	bytes = binary.LittleEndian.AppendUint32(bytes, 10)
	bytes = binary.LittleEndian.AppendUint32(bytes, 6)
	bytes = append(bytes, "orders.newheaderpayload"...)
	if got, want := RecordSum(&record), crc32.Checksum(bytes, castagnoli); got != want {
		t.Errorf("record: %08x, want %08x", got, want)
	}
	document := Document{Key: []byte("key"), Value: []byte("value"), Revision: 1<<50 + 3}
	bytes = binary.LittleEndian.AppendUint64(nil, document.Revision)
	bytes = binary.LittleEndian.AppendUint64(bytes, 3)
	bytes = append(bytes, "keyvalue"...)
	if got, want := DocumentSum(&document), crc32.Checksum(bytes, castagnoli); got != want {
		t.Errorf("document: %08x, want %08x", got, want)
	}
}

func TestDocumentSum(t *testing.T) {
	document := Document{Key: []byte("key"), Value: []byte("value"), Revision: 3}
	document.Sum = DocumentSum(&document)
	if !document.Intact() {
		t.Error("the document itself is not intact")
	}
	for _, changed := range []Document{
		{Key: []byte("kez"), Value: []byte("value"), Revision: 3},
		{Key: []byte("key"), Value: []byte("Value"), Revision: 3},
		{Key: []byte("key"), Value: []byte("value"), Revision: 4},
		{Key: []byte("keyv"), Value: []byte("alue"), Revision: 3},
	} {
		changed.Sum = document.Sum
		if changed.Intact() {
			t.Errorf("%q=%q at %d: still intact", changed.Key, changed.Value, changed.Revision)
		}
	}
}

// What a frame has handed out stays as it is until Reset, however much follows.
func TestFrameKeepsWhatItHandedOut(t *testing.T) {
	var f Frame
	for round := range 3 {
		f.Reset()
		var want []string
		for i := range 200 {
			text := strings.Repeat(string(rune('a'+(i+round)%26)), i*7)
			f.Add(&Record{Seq: uint64(i + 1), Subject: []byte(text), Payload: []byte(text + "!")}, Subject|Payload)
			want = append(want, text)
		}
		for i, r := range f.Records {
			if string(r.Subject) != want[i] || string(r.Payload) != want[i]+"!" || r.Header != nil {
				t.Fatalf("round %d: record %d changed", round, i+1)
			}
		}
	}
	f.Reset()
	f.Add(&Record{Seq: 1, Subject: []byte("s"), Header: []byte("h"), Payload: []byte("p")}, Header)
	if r := f.Records[0]; r.Subject != nil || r.Payload != nil || string(r.Header) != "h" {
		t.Errorf("fields that were not wanted: %+v", r)
	}
}

func TestNextLogID(t *testing.T) {
	last := LogID{15: 0xff, 14: 0xff}
	if next := last.Next(); next != (LogID{13: 1}) {
		t.Errorf("after %v comes %v", last, next)
	}
}

func BenchmarkRecordSum(b *testing.B) {
	record := Record{Seq: 7, Time: 11, Subject: []byte("orders.new.customer1"), Payload: make([]byte, 128)}
	b.ReportAllocs()
	for b.Loop() {
		record.Sum = RecordSum(&record)
	}
}
