package runtimes

import (
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
)

// What BenchmarkSubmit hands to a store.
const (
	batchRecords = 64
	batchesAhead = 32
	keptRecords  = 100_000
)

// BenchmarkSubmit measures what records of 128 B cost through the contract, by where the driver runs: in batches of 64, 32 of
// them on their way, into a log that keeps the last ones. settings are for a new store each time.
func BenchmarkSubmit(b *testing.B, compiled storage.Driver, settings func(testing.TB) string) {
	for name, driver := range map[string]func() storage.Driver{
		"compiled in": func() storage.Driver { return compiled },
		"process":     func() storage.Driver { return Process(b).Storage },
	} {
		b.Run(name, func(b *testing.B) {
			d := driver()
			read, err := conformance.Settings(b, d.Describe().Options, settings(b))
			if err != nil {
				b.Fatal(err)
			}
			store, opening, err := d.Open(b.Context(), read, new(conformance.Host))
			if err != nil {
				b.Fatal(err)
			}
			defer store.Close(b.Context()) //nolint:errcheck // what is kept does not matter
			s := submitter{store: store, epoch: opening.Epoch, free: make(chan *submitted, batchesAhead)}
			s.submit(b, &submitted{batch: storage.Batch{Ops: []storage.Op{{Kind: storage.Create}}}})
			<-s.free
			s.run(b)
		})
	}
}

// submitted is a batch that is used again when the store has done it.
type submitted struct {
	batch   storage.Batch
	failure error
}

type submitter struct {
	store        storage.Store
	epoch        uint64
	number, last uint64
	free         chan *submitted
}

func (s *submitter) run(b *testing.B) {
	for range batchesAhead {
		list := make([]storage.Record, batchRecords)
		for i := range list {
			list[i] = storage.Record{Subject: []byte("orders.new.customer1"), Payload: make([]byte, 128)}
		}
		s.free <- &submitted{batch: storage.Batch{Ops: []storage.Op{{Kind: storage.Append, Records: list}, {Kind: storage.TruncateBefore}}}}
	}
	b.ReportAllocs()
	for b.Loop() {
		next := <-s.free
		s.fill(next)
		s.submit(b, next)
	}
	for range batchesAhead {
		if done := <-s.free; done.failure != nil {
			b.Fatal(done.failure)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/batchRecords, "ns/record")
}

// fill makes the next batch.
func (s *submitter) fill(next *submitted) {
	for i := range next.batch.Ops[0].Records {
		r := &next.batch.Ops[0].Records[i]
		s.last++
		r.Seq, r.Time = s.last, int64(s.last)
		r.Sum = storage.RecordSum(r)
	}
	next.batch.Ops[1].Seq = max(s.last, keptRecords) - keptRecords
}

func (s *submitter) submit(b *testing.B, next *submitted) {
	if next.failure != nil {
		b.Fatal(next.failure)
	}
	s.number++
	next.batch.Epoch, next.batch.Number, next.batch.Durability = s.epoch, s.number, storage.Deferred
	if err := s.store.Submit(&next.batch, func(err error) { next.failure = err; s.free <- next }); err != nil {
		b.Fatal(err)
	}
}
