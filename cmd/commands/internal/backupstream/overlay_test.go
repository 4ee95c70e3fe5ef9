package backupstream

import (
	"bytes"
	"context"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/proptest"
)

var messages = store.StreamID{1}.MessageLog()

func drawOp(r *rapid.T, last uint64) storage.Op {
	seq := rapid.Uint64Range(1, last+2).Draw(r, "seq")
	switch kind := rapid.SampledFrom([]storage.OpKind{
		storage.Append, storage.Append, storage.Append, storage.Remove, storage.TruncateBefore, storage.TruncateAfter,
	}).Draw(r, "kind"); kind {
	case storage.Append:
		op := storage.Op{Kind: kind, Log: messages}
		for range 3 {
			last += rapid.Uint64Range(1, 2).Draw(r, "gap")
			size := rapid.SampledFrom([]int{0, 5, 5, 5, 5, 600 << 10}).Draw(r, "size") // two large ones end a chunk
			record := storage.Record{Seq: last, Time: int64(seq), Subject: []byte("a"), Payload: make([]byte, size)}
			op.Records = append(op.Records, record)
		}
		return op
	case storage.Remove:
		span := storage.Range{First: seq, Last: seq + rapid.Uint64Range(0, 2).Draw(r, "span")}
		return storage.Op{Kind: kind, Log: messages, Ranges: []storage.Range{span}}
	default:
		return storage.Op{Kind: kind, Log: messages, Seq: seq}
	}
}

func stateOf(r *rapid.T, in storage.Reader) storage.LogState {
	logs, err := in.Logs(context.Background(), messages, 1)
	if err != nil || len(logs) != 1 {
		r.Fatal(logs, err)
	}
	return logs[0].LogState
}

// describe follows a query through all its pages.
func describe(r *rapid.T, in storage.Reader, q storage.Query) string {
	text := fmt.Sprintf("%+v:", stateOf(r, in))
	for f := (storage.Frame{More: true}); f.More; {
		if err := in.Read(context.Background(), &q, &f); err != nil {
			r.Fatal(err)
		}
		for _, record := range f.Records {
			text += fmt.Sprint(" ", record.Seq, "/", record.Time, "/", record.Size())
		}
		switch {
		case len(q.Seqs) > 0:
			q.Seqs = q.Seqs[f.Next:]
		case q.Reverse:
			q.To = f.Next
		default:
			q.From = f.Next
		}
	}
	return text
}

func overlayOf(r *rapid.T, from storage.Reader) *overlay {
	var backup bytes.Buffer
	if _, err := transfer.Backup(context.Background(), from, nil, &backup, nil); err != nil {
		r.Fatal(err)
	}
	c := &collector{copies: make(map[copyID]*overlay), wants: Selection{}.mayHaveLabel}
	archive, err := serverbackup.Scan(context.Background(), bytes.NewReader(backup.Bytes()), nil, c.visitor)
	if err != nil {
		r.Fatal(err)
	}
	o := c.copies[copyID{stream: store.StreamOfLog(messages)}]
	o.complete(archive.Stores[0].Logs, bytes.NewReader(backup.Bytes()))
	return o
}

func TestOverlayOfABackupBehavesLikeItsStore(t *testing.T) {
	t.Parallel()
	settings, err := conformance.Settings(t, memory.Driver{}.Describe().Options, `{}`)
	if err != nil {
		t.Fatal(err)
	}
	proptest.Check(t, func(r *rapid.T) {
		twin, err := store.Open(t.Context(), store.Options{
			Name: "twin", Driver: memory.Driver{}, Settings: settings, Host: new(conformance.Host),
		})
		if err != nil {
			r.Fatal(err)
		}
		defer twin.Close(t.Context()) //nolint:errcheck // it is in memory
		reader, _ := twin.Session()
		write := func(op storage.Op) {
			session, opening := twin.Session()
			if err := (transfer.Target{Store: session, Opening: opening}).Write(t.Context(), op); err != nil {
				r.Fatal(err)
			}
		}
		write(storage.Op{Kind: storage.Create, Log: messages})
		for range rapid.IntRange(0, 6).Draw(r, "before") {
			write(drawOp(r, stateOf(r, reader).Last))
		}
		o := overlayOf(r, reader)
		for range 6 {
			seq := rapid.Uint64Range(1, stateOf(r, reader).Last+1)
			q := storage.Query{Log: messages, Fields: storage.AllFields}
			q.MaxRecords = rapid.IntRange(0, 3).Draw(r, "page")
			q.From, q.Reverse = seq.Draw(r, "from"), rapid.Bool().Draw(r, "reverse")
			for _, q := range []storage.Query{q, {Log: messages, Seqs: []uint64{q.From, q.From + 2}, MaxRecords: 1}} {
				if got, want := describe(r, o, q), describe(r, reader, q); got != want {
					r.Fatalf("%+v\n got %s\nwant %s", q, got, want)
				}
			}
			op := drawOp(r, stateOf(r, reader).Last)
			if err := o.apply(&op); err != nil {
				r.Fatal(err)
			}
			write(op)
		}
	})
}
