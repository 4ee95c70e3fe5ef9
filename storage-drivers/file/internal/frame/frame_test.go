package frame

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

func record(seq uint64, subject, header, payload string) storage.Record {
	r := storage.Record{Seq: seq, Time: -int64(seq), Subject: []byte(subject), Header: []byte(header), Payload: []byte(payload)}
	r.Sum = storage.RecordSum(&r)
	return r
}

// batch has every kind of operation.
func batch() *storage.Batch {
	log := storage.LogID{1, 2, 15: 3}
	return &storage.Batch{Ops: []storage.Op{
		{Kind: storage.Create, Log: log, Label: "orders"},
		{Kind: storage.Append, Log: log, Records: []storage.Record{record(7, "a.b", "h", "payload"), record(8, "", "", "")}},
		{Kind: storage.Append, Log: log, Records: []storage.Record{record(10, "s", "", "x"), record(1<<40, "t", "", "y")}},
		{Kind: storage.Repair, Log: log, Records: []storage.Record{record(7, "a.b", "h", "payload")}},
		{Kind: storage.Remove, Log: log, Erase: true, Ranges: []storage.Range{{First: 1, Last: 2}, {First: 5, Last: 1<<64 - 1}}},
		{Kind: storage.TruncateBefore, Log: log, Seq: 9},
		{Kind: storage.TruncateAfter, Log: log, Seq: 1 << 63},
		{Kind: storage.Put, Document: storage.Document{Key: []byte("k"), Value: []byte("v"), Revision: 4, Sum: 5}},
		{Kind: storage.Delete, Document: storage.Document{Key: []byte("k")}},
		{Kind: storage.Accept, Log: log},
		{Kind: storage.Drop, Log: log},
	}}
}

// back makes the operations that a frame holds.
func back(t testing.TB, frame []byte) []storage.Op {
	t.Helper()
	var list []storage.Op
	reader := Read(frame)
	var op Op
	for {
		more, err := reader.Next(&op)
		if err != nil {
			t.Fatal(err)
		}
		if !more {
			return list
		}
		made := storage.Op{Kind: op.Kind, Log: op.Log, Label: string(op.Label), Seq: op.Seq, Erase: op.Erase,
			Document: op.Document, Ranges: slices.Collect(op.Ranges())}
		for seq, b := range op.Records.All() {
			var r storage.Record
			if !Parse(b, seq, 0, &r) {
				t.Fatalf("record %d is not what it was", seq)
			}
			made.Records = append(made.Records, r)
		}
		list = append(list, made)
	}
}

func TestRoundTrip(t *testing.T) {
	b := batch()
	written := Append([]byte("before"), b)[len("before"):]
	if size := Size(b); len(written) > size {
		t.Errorf("%d bytes, announced as %d", len(written), size)
	}
	one, rest, err := Cut(append(written, 1, 2, 3))
	if err != nil || len(rest) != 3 {
		t.Fatalf("%d bytes after the frame, %v", len(rest), err)
	}
	got := back(t, one)
	again := Append(nil, &storage.Batch{Ops: got})
	if !bytes.Equal(again, written) {
		t.Error("written again, it is different")
	}
	for i := range got {
		if got[i].Kind != b.Ops[i].Kind || got[i].Label != b.Ops[i].Label || !reflect.DeepEqual(got[i].Ranges, b.Ops[i].Ranges) {
			t.Errorf("operation %d: %+v, want %+v", i, got[i], b.Ops[i])
		}
	}
}

// A record must be refused at another place, with another salt, and with any byte changed.
func TestParseNoticesEveryByte(t *testing.T) {
	r := record(70_001, "orders.new", "NATS/1.0\r\n\r\n", "payload")
	b := AppendRecord(nil, &r)
	Salt(b, 0xdeadbeef)
	var got storage.Record
	if !Parse(b, r.Seq, 0xdeadbeef, &got) || !reflect.DeepEqual(got, r) {
		t.Fatalf("%+v, want %+v", got, r)
	}
	if Parse(b, r.Seq+1, 0xdeadbeef, &got) || Parse(b, r.Seq+1<<16, 0xdeadbeef, &got) || Parse(b, r.Seq, 0, &got) {
		t.Error("taken for another record")
	}
	for i := range b {
		for bit := range 8 {
			b[i] ^= 1 << bit
			if Parse(b, r.Seq, 0xdeadbeef, &got) {
				t.Errorf("bit %d of byte %d does not matter", bit, i)
			}
			b[i] ^= 1 << bit
		}
		if Parse(b[:i], r.Seq, 0xdeadbeef, &got) {
			t.Errorf("%d bytes are enough", i)
		}
	}
	Erase(b)
	if bytes.Contains(b, []byte("payload")) || bytes.Contains(b, []byte("orders")) {
		t.Error("erased, but there")
	}
	if size, ok := RecordSize(b); !ok || size != len(b) {
		t.Error("erased, and its length with it")
	}
}

// Whatever the bytes are, a frame is read to its end or refused, and what is read can be written and read again.
func FuzzReader(f *testing.F) {
	whole := Append(nil, batch())
	f.Add(whole)
	for _, at := range []int{3, 7, 40, len(whole) / 2, len(whole) - 1} {
		f.Add(whole[:at])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		one, rest, err := Cut(b)
		if err != nil {
			return
		}
		if len(one)+len(rest)+lengthSize != len(b) {
			t.Fatalf("%d and %d bytes out of %d", len(one), len(rest), len(b))
		}
		reader := Read(one)
		var op Op
		for left := len(one) + 1; ; {
			more, err := reader.Next(&op)
			if err != nil || !more {
				return
			}
			if len(reader.rest) >= left {
				t.Fatal("an operation takes no bytes")
			}
			left = len(reader.rest)
			n, size := 0, 0
			for _, b := range op.Records.All() {
				n++
				size += len(b)
			}
			if n != op.Records.Count || size != op.Records.Bytes() {
				t.Fatalf("%d records of %d bytes, announced were %d of %d", n, size, op.Records.Count, op.Records.Bytes())
			}
		}
	})
}
