package jetstream

import (
	"bytes"
	"strconv"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Headers by which publishers say which messages are to be stored together.
const (
	headerBatchID       = "Nats-Batch-Id"
	headerBatchCommit   = "Nats-Batch-Commit"
	headerRequiredLevel = "Nats-Required-Api-Level"
)

// The values of headerBatchCommit.
const (
	commitLast = "1"   // the message is the last one
	commitEnd  = "eob" // the one before was the last one, this is not stored
)

// atomicBatch is messages that are stored together or not at all. They wait in memory for the last one. It is guarded by atomicBatches.mu until it
// is complete.
type atomicBatch struct {
	id       string
	messages *engine.Batch
	bytes    int
	touched  time.Time
	timer    clock.Timer // abandons the batch when nothing comes
	count    uint64      // of the messages when the batch is complete
}

// add puts a message to the batch.
func (b *atomicBatch) add(s *stream, c *api.StreamConfig, m *engine.Message) {
	header := withoutHeader(m.Header, headerRequiredLevel)
	staged := b.messages.Add(m.Subject, header, m.Body, nil)
	b.bytes += len(m.Subject) + len(header) + len(m.Body) + messageOverhead
	var d directions
	d.read(staged.Header)
	if len(d.lastID) > 0 {
		staged.Refusals[engine.OnArrival] = api.ErrAtomicPublishUnsupportedHeaderBatch.With("Nats-Expected-Last-Msg-Id")
	}
	s.admit(c, staged, &d, routePublish)
}

// complete makes the batch one that the engine stores as a whole, and has whoever published the last message told.
func (b *atomicBatch) complete(reply []byte, ended bool) {
	all := b.messages.Messages
	last := &all[len(all)-1]
	if ended {
		w := headerWriter{appendOpen(nil, last.Header)}
		w.add(headerBatchCommit, commitLast)
		last.Header = w.end()
	}
	last.Reply, last.Tag = b.messages.Keep(reply), b
	b.messages.Whole, b.count = true, uint64(len(all))
	b.judge()
}

// judge refuses messages that expect or replace what others in the batch have changed before them.
func (b *atomicBatch) judge() {
	seen := make(map[string]bool)
	for i := range b.messages.Messages {
		m := &b.messages.Messages[i]
		name := m.Subject
		if len(m.Expect.Filter) > 0 {
			name = m.Expect.Filter
		}
		var err error
		switch {
		case i > 0 && m.Expect.Which&engine.ExpectLast != 0, m.Expect.Which&engine.ExpectLastOfSubject != 0 && seen[string(name)]:
			err = api.ErrStreamWrongLastSequenceConstant
		case m.Rollup == engine.RollupOfSubject && seen[string(m.Subject)]:
			err = api.ErrStreamRollupFailed.With("batch rollup sub invalid")
		case m.Rollup == engine.RollupOfAll && i > 0:
			err = api.ErrStreamRollupFailed.With("batch rollup all invalid")
		}
		if m.Refusals[engine.OnArrival] == nil && err != nil {
			m.Refusals[engine.OnArrival] = err
		}
		seen[string(m.Subject)] = true
	}
}

// settled is what the publisher of the last message is told.
func (b *atomicBatch) settled(s *stream, m *engine.Message) broker.Outgoing {
	if m.Outcome.Err != nil {
		return s.failure(m.Reply, m.Outcome.Err)
	}
	return broker.Outgoing{Subject: m.Reply, Body: s.batchAck(m.Outcome.Seq, b.id, b.count)}
}

// batchAck acknowledges a batch of messages, of which seq is the last one in the stream.
func (s *stream) batchAck(seq uint64, id string, count uint64) []byte {
	text := strconv.AppendUint([]byte(s.settled.prefix), seq, 10)
	text = append(text, `,"batch":`+quoted(id)+`,"count":`...)
	return append(strconv.AppendUint(text, count, 10), '}')
}

// withoutHeader returns a header block without the lines that have a name: the block itself if there are none.
func withoutHeader(block []byte, name string) []byte {
	if _, found := headerValue(block, name); !found {
		return block
	}
	var left []byte
	for line := range bytes.Lines(block) {
		if !bytes.HasPrefix(line, []byte(name+":")) {
			left = append(left, line...)
		}
	}
	return left
}
