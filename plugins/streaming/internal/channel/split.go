package channel

import (
	"cmp"
	"sync"

	"github.com/trellismq/trellis/plugins/streaming/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Split is a publish that transforms have split. It is acknowledged once all parts are settled, in whichever channels.
type Split struct {
	replyTo []byte

	mu      sync.Mutex
	pending int
	err     error // of the first part that has failed
}

// NewSplit returns a publish with so many parts.
func NewSplit(parts int, replyTo []byte) *Split { return &Split{replyTo: replyTo, pending: parts} }

// partKey locates a message in a batch that may still grow.
type partKey struct {
	batch *engine.Batch
	index int
}

// AddPart is Add for a part of a split publish. The channel's parts are stored together.
func (c *Channel) AddPart(p *wire.Publish, clientID string, of *Split) (first bool) {
	first = c.Add(p, clientID, nil)
	index := len(c.open.Messages) - 1
	c.splits.Store(partKey{c.open, index}, of)
	if previous, _ := c.splits.Load(partKey{c.open, index - 1}); previous == of {
		c.open.Messages[index-1].Continued = true
	}
	return first
}

// settlePart records the outcome of a message that may be a part. For the last, it returns the subject and the error
// of the acknowledgement.
func (c *Channel) settlePart(b *engine.Batch, index int) (replyTo []byte, err error) {
	entry, found := c.splits.LoadAndDelete(partKey{b, index})
	if !found {
		return nil, nil
	}
	split := entry.(*Split)
	split.mu.Lock()
	defer split.mu.Unlock()
	split.pending--
	split.err = cmp.Or(split.err, b.Messages[index].Outcome.Err)
	if split.pending > 0 {
		return nil, nil
	}
	return split.replyTo, split.err
}
