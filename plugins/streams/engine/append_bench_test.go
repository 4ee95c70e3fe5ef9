package engine_test

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// BenchmarkAppend measures the engine's own cost per message, on a memory store of bounded size.
func BenchmarkAppend(b *testing.B) {
	for _, size := range []int{1, 256} {
		b.Run(fmt.Sprint("batch=", size), func(b *testing.B) {
			h := newFixture(b, "memory", engine.Settings{MaxMessages: 10_000})
			batch, subject, body := new(engine.Batch), []byte("orders.new"), make([]byte, 128)
			var watchdog runqueue.Watchdog
			b.ReportAllocs()
			b.ResetTimer()
			for n := 0; n < b.N; n += size {
				for range size {
					batch.Add(subject, nil, body, nil)
				}
				turn := watchdog.Begin()
				batch.Turn = turn
				h.stream.Append(batch)
				turn.Run(runqueue.Duty{})
				batch = <-h.frontend.settled
				batch.Reset()
			}
			b.StopTimer()
		})
	}
}
