package engine_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

// fill appends messages of 128 bytes, many at a time.
func (h *fixture) fill(messages, subjects int) {
	body := make([]byte, 100)
	const at = 1000
	for n := 0; n < messages; n += at {
		b := new(engine.Batch)
		for i := range at {
			b.Add(fmt.Appendf(nil, "orders.%d", (n+i)%subjects), nil, body, nil)
		}
		h.stream.Append(b)
		<-h.frontend.settled
	}
}

// What it costs to deliver a message and to take its acknowledgement, 256 at a time.
func BenchmarkConsume(b *testing.B) {
	for _, driver := range []string{"memory", "file"} {
		for _, filters := range [][]string{nil, {"orders.1"}} {
			b.Run(fmt.Sprint(driver, "/filters=", len(filters)), func(b *testing.B) {
				h := newFixture(b, driver, engine.Settings{})
				const messages = 200_000
				h.fill(messages, 10)
				c := h.consumer("c", engine.ConsumerSettings{AckWait: time.Hour, Filters: filters})
				var page engine.Page
				b.ReportAllocs()
				b.ResetTimer()
				for n := 0; n < b.N; {
					if err := c.Fetch(context.Background(), min(256, b.N-n), &page); err != nil {
						b.Fatal(err)
					}
					for i := range page.Deliveries {
						c.Acknowledge(engine.Acknowledgement{Seq: page.Deliveries[i].Seq}, nil)
					}
					if n += len(page.Deliveries); len(page.Deliveries) == 0 {
						if err := c.Reset(context.Background(), 1); err != nil {
							b.Fatal(err)
						}
					}
				}
			})
		}
	}
}

// What a message costs on a stream with a thousand consumers that wait, each for its own subject.
func BenchmarkThousandConsumers(b *testing.B) {
	h := newFixture(b, "memory", engine.Settings{})
	for i := range 1000 {
		h.expect(h.consumer(fmt.Sprint("c", i), engine.ConsumerSettings{Filters: []string{fmt.Sprint("orders.", i)}, AckWait: time.Hour}), 1)
	}
	body := make([]byte, 100)
	subjects := make([][]byte, 1000)
	for i := range subjects {
		subjects[i] = fmt.Appendf(nil, "orders.%d", i)
	}
	var page engine.Page
	b.ReportAllocs()
	b.ResetTimer()
	for n := 0; n < b.N; n += 100 {
		batch := new(engine.Batch)
		for i := range 100 {
			batch.Add(subjects[(n+i)*7%1000], nil, body, nil)
		}
		h.stream.Append(batch)
		<-h.frontend.settled
		for range 100 {
			c := <-h.frontend.ready
			if err := c.Fetch(context.Background(), 10, &page); err != nil {
				b.Fatal(err)
			}
			for i := range page.Deliveries {
				c.Acknowledge(engine.Acknowledgement{Seq: page.Deliveries[i].Seq}, nil)
			}
		}
	}
}

// What it costs to acknowledge one of a million pending messages, in any order.
func BenchmarkMillionPending(b *testing.B) {
	h := newFixture(b, "memory", engine.Settings{})
	const pending = 1_000_000
	h.fill(pending, 10)
	c := h.consumer("c", engine.ConsumerSettings{AckWait: time.Hour})
	var page engine.Page
	for n := 0; n < pending; n += len(page.Deliveries) {
		if err := c.Fetch(context.Background(), 1000, &page); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportAllocs()
	b.ResetTimer()
	slowest := time.Duration(0)
	for n := range b.N {
		begun := time.Now()
		c.Acknowledge(engine.Acknowledgement{Seq: uint64(n)*104729%pending + 1}, nil)
		slowest = max(slowest, time.Since(begun))
	}
	b.ReportMetric(float64(slowest.Microseconds()), "µs-slowest")
}
