package jetstream

import (
	"sync"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// defaultBuffered is how many bytes of messages wait for a stream that does not take any, before it refuses more.
const defaultBuffered = 128 << 20

// tooFast is what publishers are answered then.
func tooFast(stream string) broker.Refusal {
	return broker.Refusal{
		Header: []byte("NATS/1.0 429 Too Many Requests\r\n\r\n"), Body: appendFailure(nil, stream, api.ErrStreamTooManyRequests),
	}
}

// mostInFlight is how many bytes of messages a stream hands over before earlier ones are settled. Then publishers
// wait, as for anybody who does not read.
const mostInFlight = 32 << 20

// flight holds a stream back while too much of it is on the way to the store.
type flight struct {
	most int

	mu    sync.Mutex
	space sync.Cond // broadcast when bytes went down
	bytes int
	each  []int  // of the batches on the way, in order
	left  uint64 // batches that have been settled
}

func (f *flight) init(most int) {
	f.most = most
	f.space.L = &f.mu
}

// messageOverhead is what a message on the way takes besides its parts.
const messageOverhead = 256

func weight(b *engine.Batch) int {
	bytes := 0
	for i := range b.Messages {
		m := &b.Messages[i]
		bytes += len(m.Subject) + len(m.Header) + len(m.Body) + len(m.Reply) + messageOverhead
	}
	return bytes
}

// enter waits until there is room for a batch.
func (f *flight) enter(b *engine.Batch) {
	bytes := weight(b)
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.bytes > 0 && f.bytes+bytes > f.most {
		f.space.Wait()
	}
	f.bytes += bytes
	f.each = append(f.each, bytes)
}

// free tells whether there is room for so much, so that enter does not wait.
func (f *flight) free(bytes int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.bytes == 0 || f.bytes+bytes <= f.most
}

// land waits until nothing is on the way any more.
func (f *flight) land() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for len(f.each) > 0 {
		f.space.Wait()
	}
}

// await waits until the batches that are on the way now are settled. Later ones do not prolong the wait.
func (f *flight) await() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for until := f.left + uint64(len(f.each)); f.left < until; {
		f.space.Wait()
	}
}

// leave gives the room of the earliest batches back.
func (f *flight) leave(batches int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, bytes := range f.each[:batches] {
		f.bytes -= bytes
	}
	f.each = append(f.each[:0], f.each[batches:]...)
	f.left += uint64(batches)
	f.space.Broadcast()
}
