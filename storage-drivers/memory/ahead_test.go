package memory

import (
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/runtimes"
)

// Pages of a process are fetched before they are wanted. Nobody may notice: what was removed is not there, and what was added is.
func TestPagesOfProcesses(t *testing.T) {
	settings, err := conformance.Settings(t, table, `{}`)
	if err != nil {
		t.Fatal(err)
	}
	s, opening, err := runtimes.Process(t).Storage.Open(t.Context(), settings, new(conformance.Host))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(t.Context()) //nolint:errcheck // what it holds is not of interest
	log, number := storage.LogID{15: 1}, uint64(0)
	do := func(ops ...storage.Op) {
		t.Helper()
		number++
		done := make(chan error, 1)
		batch := &storage.Batch{Epoch: opening.Epoch, Number: number, Ops: ops}
		if err := s.Submit(batch, func(err error) { done <- err }); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	records := func(from, to uint64) storage.Op {
		op := storage.Op{Kind: storage.Append, Log: log}
		for seq := from; seq <= to; seq++ {
			r := storage.Record{Seq: seq, Time: int64(seq), Payload: []byte("payload")}
			r.Sum = storage.RecordSum(&r)
			op.Records = append(op.Records, r)
		}
		return op
	}
	const size, pages = 10, 20
	do(storage.Op{Kind: storage.Create, Log: log}, records(1, size*pages))
	q, f := &storage.Query{Log: log, Fields: storage.AllFields, MaxRecords: size}, new(storage.Frame)
	var removed uint64
	want := uint64(1)
	for n := 1; ; n++ {
		if err := s.Read(t.Context(), q, f); err != nil {
			t.Fatal(err)
		}
		for _, r := range f.Records {
			if want == removed {
				want++
			}
			if r.Seq != want || string(r.Payload) != "payload" || !r.Intact() {
				t.Fatalf("page %d has record %+v, want %d", n, r, want)
			}
			want++
		}
		if !f.More {
			break
		}
		q.From = f.Next
		if n%5 == 4 { // in the page that is there already
			removed = f.Next + 3
			do(storage.Op{Kind: storage.Remove, Log: log, Ranges: []storage.Range{{First: removed, Last: removed}}})
		}
		if n == pages-1 { // the page that is there ends before them
			do(records(size*pages+1, size*pages+5))
		}
	}
	if want != size*pages+6 {
		t.Errorf("the last record is %d", want-1)
	}
}
