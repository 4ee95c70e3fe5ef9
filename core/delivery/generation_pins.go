package delivery

import (
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/delivery/pipeline"
)

// pins keep the generations of the messages in a stream's inbox, until those have passed the ingest transforms. A
// generation without ingest transforms needs no pin.
type pins struct {
	// handling is Generation.ingest of the messages that the stream has now. It belongs to the inbox's reader.
	handling uint32

	mu     sync.Mutex // guards the fields below
	list   []pin
	closed bool
}

// pin holds one reference to a generation.
type pin struct {
	generation *Generation
	messages   int64
}

func (p *pins) findLocked(ingest uint32) int {
	return slices.IndexFunc(p.list, func(held pin) bool { return held.generation.ingest == ingest })
}

// add counts messages of a generation that the caller holds.
func (p *pins) add(g *Generation, messages int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := p.findLocked(g.ingest); i >= 0 {
		p.list[i].messages += messages
	} else if !p.closed {
		g.Hold()
		p.list = append(p.list, pin{g, messages})
	}
}

// remove undoes add.
func (p *pins) remove(ingest uint32, messages int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := p.findLocked(ingest)
	if i < 0 {
		return
	}
	p.list[i].messages -= messages
	if p.list[i].messages <= 0 {
		p.list[i].generation.Release()
		p.list = slices.Delete(p.list, i, i+1)
	}
}

func (p *pins) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, held := range p.list {
		held.generation.Release()
	}
	p.list = nil
	p.closed = true
}

// BeginIngest says that a stream's next messages have this [Message.Ingest]. Only the reader of its inbox may call it,
// like the three methods below.
func (t *Target) BeginIngest(ingest uint32) { t.pins.handling = ingest }

// NeedsIngest reports whether the messages that a stream has now must pass ingest transforms.
func (t *Target) NeedsIngest() bool { return t.pins.handling != 0 }

// AcquireIngest returns the pipeline for those messages, which the caller must release unless it is nil. It reports
// false if the stream has been closed.
func (t *Target) AcquireIngest() (p *pipeline.Pipeline, open bool) {
	if !t.NeedsIngest() {
		return nil, true
	}
	t.pins.mu.Lock()
	defer t.pins.mu.Unlock()
	i := t.pins.findLocked(t.pins.handling)
	if i < 0 {
		return nil, false
	}
	return t.pins.list[i].generation.acquireForIngest().pipeline, true
}

// EndIngest says that a stream has dealt with so many of those messages.
func (t *Target) EndIngest(messages int64) { t.pins.remove(t.pins.handling, messages) }
