package engine_test

import (
	"context"
	"fmt"
	"runtime"
	"strconv"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

// BenchmarkRestart is how long it takes until a stream with many messages serves again, and what it keeps in memory, its store included.
func BenchmarkRestart(b *testing.B) {
	for _, c := range []struct{ messages, subjects int }{{1_000_000, 100_000}, {10_000_000, 1_000_000}} {
		b.Run(fmt.Sprintf("%d of %d subjects", c.messages, c.subjects), func(b *testing.B) {
			ctx, dir, f := context.Background(), b.TempDir(), newEventFrontend()
			stores := storeSet{"main": openStore(b, "file", dir)}
			e, err := engine.Open(ctx, engine.Options{Stores: stores})
			if err != nil {
				b.Fatal(err)
			}
			s, err := e.Create(ctx, engine.Name{Kind: "test", Account: "A", Stream: "S"}, engine.Settings{Store: "main"}, nil, f)
			if err != nil {
				b.Fatal(err)
			}
			batch, body := new(engine.Batch), make([]byte, 100)
			for i := 0; i < c.messages; {
				for range 1000 {
					batch.Add(strconv.AppendInt([]byte("orders.customer."), int64(i*7919%c.subjects), 10), nil, body, nil)
					i++
				}
				s.Append(batch)
				batch = <-f.settled
				batch.Reset()
			}
			for b.Loop() {
				b.StopTimer()
				if err := e.Close(ctx); err != nil {
					b.Fatal(err)
				}
				if err := stores.Close(); err != nil {
					b.Fatal(err)
				}
				e, s = nil, nil
				before := held()
				b.StartTimer()
				stores["main"] = openStore(b, "file", dir)
				if e, err = engine.Open(ctx, engine.Options{Stores: stores}); err != nil {
					b.Fatal(err)
				}
				e.Recovered()[0].Adopt(f)
				b.StopTimer()
				b.ReportMetric(float64(held()-before)/float64(c.messages), "B/message")
				b.StartTimer()
			}
			if err := e.Close(ctx); err != nil {
				b.Fatal(err)
			}
			if err := stores.Close(); err != nil {
				b.Fatal(err)
			}
		})
	}
}

// held is how much memory is in use.
func held() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// BenchmarkSolePublisher is one publisher who waits for each message: as it is, and when whoever appends lends the store its goroutine.
func BenchmarkSolePublisher(b *testing.B) {
	for _, lends := range []bool{false, true} {
		b.Run(fmt.Sprint("lends=", lends), func(b *testing.B) {
			h := newFixture(b, "file", engine.Settings{})
			batch, body := new(engine.Batch), make([]byte, 128)
			subject := []byte("orders.new")
			b.ReportAllocs()
			for b.Loop() {
				batch.Add(subject, nil, body, nil)
				h.stream.Append(batch)
				if lends {
					if err := h.stream.Barrier(context.Background()); err != nil {
						b.Fatal(err)
					}
				}
				batch = <-h.frontend.settled
				batch.Reset()
			}
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "messages/s")
		})
	}
}
