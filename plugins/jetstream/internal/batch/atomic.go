package batch

import (
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Values of the header Nats-Batch-Commit.
const (
	commitWith    = "1"   // this is the last message of the batch
	commitWithout = "eob" // the previous message was the last; this one is not stored
)

// Atomic is one atomic batch. AtomicSet.mu guards it until it is committed. It then serves as the [engine.Message.Tag]
// of its last message.
type Atomic struct {
	id       string
	messages *engine.Batch
	bytes    int // counted in the server's memory budget
	activeAt time.Time
	timer    clock.Timer // abandons an idle batch
	count    uint64      // of its published messages; the parts of a split one count once
}

// stage copies a message into the batch and returns the copy with its parsed headers.
func (b *Atomic) stage(m *engine.Message) (staged *engine.Message, h wire.PublishHeaders) {
	block := m.Header
	if header.Has(block, wire.HeaderRequiredLevel) {
		block = header.AppendWithout(nil, block, func(name []byte) bool {
			return string(name) == wire.HeaderRequiredLevel
		})
	}
	staged = b.messages.Add(m.Subject, block, m.Body, nil)
	staged.Refusals[engine.OnArrival] = m.Refusals[engine.OnArrival]
	b.bytes += len(m.Subject) + len(block) + len(m.Body) + intake.MessageOverhead
	h.Parse(staged.Header)
	if len(h.ExpectedLastMsgID) > 0 {
		unsupported := api.ErrAtomicPublishUnsupportedHeaderBatch.With(wire.HeaderExpectedLastMsgID)
		staged.Refusals[engine.OnArrival] = unsupported
	}
	return staged, h
}

// commit prepares the messages to be stored as a whole. The last one carries the commit header and the reply subject.
func (b *Atomic) commit(reply []byte, addHeader bool) {
	all := b.messages.Messages
	last := &all[len(all)-1]
	if addHeader || !header.Has(last.Header, wire.HeaderBatchCommit) {
		w := header.Extend(nil, last.Header)
		w.Add(wire.HeaderBatchCommit, commitWith)
		last.Header = w.End()
	}
	last.Reply, last.Tag = b.messages.Keep(reply), b
	b.messages.Whole = true
	rejectConflicts(all)
}

// rejectConflicts rejects messages whose expectation or rollup concerns an earlier message of the same batch.
func rejectConflicts(messages []engine.Message) {
	seen := make(map[string]bool)
	start := 0 // of the current message, which may have several parts
	for i := range messages {
		m := &messages[i]
		expected := m.Subject
		if len(m.Expect.Filter) > 0 {
			expected = m.Expect.Filter
		}
		var err error
		switch {
		case m.Expect.Which&engine.ExpectLast != 0 && start > 0,
			m.Expect.Which&engine.ExpectLastOfSubject != 0 && seen[string(expected)]:
			err = api.ErrStreamWrongLastSequenceConstant
		case m.Rollup == engine.RollupOfSubject && seen[string(m.Subject)]:
			err = api.ErrStreamRollupFailed.With("batch rollup sub invalid")
		case m.Rollup == engine.RollupOfAll && i > 0:
			err = api.ErrStreamRollupFailed.With("batch rollup all invalid")
		}
		if m.Refusals[engine.OnArrival] == nil {
			m.Refusals[engine.OnArrival] = err
		}
		for ; !m.Continued && start <= i; start++ {
			seen[string(messages[start].Subject)] = true
		}
	}
}
