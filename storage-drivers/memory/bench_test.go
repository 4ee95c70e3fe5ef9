package memory

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

// publisher appends batches to a log of its own, which keeps the last records only.
type publisher struct {
	log     storage.LogID
	batch   storage.Batch
	last    uint64
	done    func(error)
	failure error
}

const kept = 100_000

func newPublisher(n, records, payload int) *publisher {
	p := &publisher{log: storage.LogID{15: byte(n)}}
	p.done = func(err error) { p.failure = err }
	list := make([]storage.Record, records)
	for i := range list {
		list[i] = storage.Record{Subject: []byte("orders.new.customer1"), Payload: make([]byte, payload)}
	}
	p.batch.Ops = []storage.Op{{Kind: storage.Append, Log: p.log, Records: list}, {Kind: storage.TruncateBefore, Log: p.log}}
	return p
}

// fill makes the next batch.
func (p *publisher) fill() {
	for i := range p.batch.Ops[0].Records {
		r := &p.batch.Ops[0].Records[i]
		p.last++
		r.Seq, r.Time = p.last, int64(p.last)
		r.Sum = storage.RecordSum(r)
	}
	p.batch.Ops[1].Seq = max(p.last, kept) - kept
}

// numbered submits batches of several publishers with rising numbers.
type numbered struct {
	mu    sync.Mutex
	store *store
}

func (s *numbered) submit(p *publisher) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	p.batch.Epoch, p.batch.Number = s.store.epoch, s.store.number+1
	if err := s.store.Submit(&p.batch, p.done); err != nil {
		return err
	}
	return p.failure
}

func BenchmarkAppend(b *testing.B) {
	for _, bench := range []struct{ publishers, records, payload int }{{1, 1, 128}, {1, 64, 128}, {16, 64, 128}, {1, 64, 4096}, {16, 64, 4096}} {
		b.Run(fmt.Sprintf("%d publishers of %d x %d B", bench.publishers, bench.records, bench.payload), func(b *testing.B) {
			s := &numbered{store: opened(b, `{}`)}
			var publishers []*publisher
			for n := range bench.publishers {
				p := newPublisher(n, bench.records, bench.payload)
				publishers = append(publishers, p)
				s.store.must(b, storage.Op{Kind: storage.Create, Log: p.log})
			}
			b.ReportAllocs()
			b.ResetTimer()
			var working sync.WaitGroup
			for n, p := range publishers {
				share := b.N / len(publishers)
				if n < b.N%len(publishers) {
					share++
				}
				working.Go(func() {
					for range share {
						p.fill()
						if err := s.submit(p); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			working.Wait()
			b.ReportMetric(float64(b.N*bench.records)/b.Elapsed().Seconds(), "records/s")
		})
	}
}

// filled is a store with one log of so many records.
func filled(t testing.TB, records int) storage.Store {
	store := opened(t, `{}`)
	s := &numbered{store: store}
	p := newPublisher(1, 100, 128)
	p.batch.Ops = p.batch.Ops[:1]
	store.must(t, storage.Op{Kind: storage.Create, Log: p.log})
	for range records / 100 {
		for i := range p.batch.Ops[0].Records {
			p.last++
			p.batch.Ops[0].Records[i].Seq = p.last
		}
		if err := s.submit(p); err != nil {
			t.Fatal(err)
		}
	}
	return store
}

func BenchmarkRead(b *testing.B) {
	const records = 1_000_000
	store := filled(b, records)
	ctx := context.Background()
	log := storage.LogID{15: 1}
	b.Run("pages", func(b *testing.B) {
		b.ReportAllocs()
		var frame storage.Frame
		q := storage.Query{Log: log, Fields: storage.AllFields}
		read := 0
		for b.Loop() {
			if err := store.Read(ctx, &q, &frame); err != nil {
				b.Fatal(err)
			}
			read += len(frame.Records)
			q.From = frame.Next // 0 at the end: from the beginning
		}
		b.ReportMetric(float64(read)/b.Elapsed().Seconds(), "records/s")
	})
	b.Run("one by sequence", func(b *testing.B) {
		b.ReportAllocs()
		var frame storage.Frame
		q := storage.Query{Log: log, Fields: storage.AllFields}
		seq := uint64(0)
		for b.Loop() {
			seq = (seq + 7919) % records
			q.From, q.To = seq+1, seq+1
			if err := store.Read(ctx, &q, &frame); err != nil || len(frame.Records) != 1 {
				b.Fatal(len(frame.Records), err)
			}
		}
	})
}

// What a record takes in the heap, beside its own bytes.
func BenchmarkOverhead(b *testing.B) {
	const records = 1_000_000
	for b.Loop() {
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		store := filled(b, records)
		runtime.GC()
		runtime.ReadMemStats(&after)
		b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/records-148, "B/record")
		runtime.KeepAlive(store)
	}
}

// BenchmarkPurge removes all of five million records.
func BenchmarkPurge(b *testing.B) {
	s, p := &numbered{store: newStore(0)}, newPublisher(1, 1000, 128)
	ops := p.batch.Ops
	submit := func(ops ...storage.Op) {
		if p.batch.Ops = ops; s.submit(p) != nil {
			b.Fatal(p.failure)
		}
	}
	submit(storage.Op{Kind: storage.Create, Log: p.log})
	for b.Loop() {
		b.StopTimer()
		for range 5000 {
			p.batch.Ops = ops
			p.fill()
			submit(ops[0])
		}
		b.StartTimer()
		submit(storage.Op{Kind: storage.TruncateBefore, Log: p.log, Seq: p.last + 1})
	}
}
