package engine

import (
	"context"
	"sync"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/storage"
)

// pooledFrame is a frame that a page borrows for one read from the store.
type pooledFrame struct {
	storage.Frame
	used, peak int64 // bytes of the last read, and of the largest
}

// smallFrame is the size in bytes up to which a frame is kept, however little of it is used.
const smallFrame = 64 << 10

var frames = sync.Pool{New: func() any { return new(pooledFrame) }}

// read loads the planned messages from the store. If ctx carries a [budget.Buffer], it needs that, and reads into a
// borrowed frame. So the memory of reads does not grow with the number of consumers.
func (f *fetch) read(ctx context.Context) error {
	p, reader := f.page, &f.consumer.stream.reader
	buffer := budget.From[*budget.Buffer](ctx)
	if buffer == nil {
		return reader.readUpTo(ctx, p.seqs, f.maxBytes, &p.frame)
	}
	buffer.SetStore(f.consumer.stream.storeName())
	if err := buffer.Acquire(); err != nil {
		return err
	}
	if p.borrowed == nil {
		p.borrowed = frames.Get().(*pooledFrame)
		p.frame, p.borrowed.Frame = p.borrowed.Frame, p.frame
	}
	if err := reader.readUpTo(ctx, p.seqs, f.maxBytes, &p.frame); err != nil {
		return err
	}
	b := p.borrowed
	b.used = 0
	for i := range p.frame.Records {
		b.used += int64(p.frame.Records[i].Size())
	}
	b.peak = max(b.peak, b.used)
	buffer.Resize(b.peak)
	return nil
}

// storeName returns the name of the store that holds the stream now.
func (s *Stream) storeName() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.store.name
}

// returnFrame gives a borrowed frame back. One that is much larger than needed is left to the garbage collector.
func (p *Page) returnFrame() {
	b := p.borrowed
	if b == nil {
		return
	}
	clear(p.Deliveries)
	p.Deliveries = p.Deliveries[:0]
	p.frame, b.Frame = b.Frame, p.frame
	p.borrowed = nil
	if b.peak <= max(8*b.used, smallFrame) {
		frames.Put(b)
	}
}
