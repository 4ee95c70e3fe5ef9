package delivery

import (
	"bytes"
	"slices"
	"strconv"
	"sync"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/delivery/split"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Outbox collects the deliveries and status messages that a consumer sends together, in order. It borrows its buffers
// from a pool between Open and Close, so an idle consumer holds none.
type Outbox struct {
	*buffers
	// Mark goes into the reply subject of each delivery.
	Mark wire.Mark
}

type buffers struct {
	// Page holds the messages read from the stream. Messages points into it.
	Page     engine.Page
	Messages []broker.Outgoing
	// Seqs has the stream sequence of each of the Messages, or 0 for a status message or a further part.
	Seqs []uint64
	// arena holds reply subjects and rewritten headers. Slices of it stay valid when it grows.
	arena []byte
}

var bufferPool = sync.Pool{New: func() any { return new(buffers) }}

// Open borrows buffers.
func (o *Outbox) Open() { o.buffers = bufferPool.Get().(*buffers) }

// Close discards the contents and returns the buffers.
func (o *Outbox) Close() {
	o.Reset()
	bufferPool.Put(o.buffers)
	o.buffers = nil
}

// Reset empties the outbox.
func (o *Outbox) Reset() {
	clear(o.Messages)
	o.Messages, o.Seqs, o.arena = o.Messages[:0], o.Seqs[:0], o.arena[:0]
}

// AddStatus adds a message that does not come from the stream.
func (o *Outbox) AddStatus(m broker.Outgoing) { o.add(m, 0) }

// AddPart adds a further part of the last delivery, for the same recipient.
func (o *Outbox) AddPart(m broker.Outgoing) {
	at := len(o.Messages)
	for !bytes.Equal(o.Messages[at-1].Reply, m.Reply) { // a status may have followed
		at--
	}
	m.To = o.Messages[at-1].To
	o.Messages[at-1].Reply = split.ContinuedAck(m.Reply)
	o.Messages = slices.Insert(o.Messages, at, m)
	o.Seqs = slices.Insert(o.Seqs, at, 0)
}

func (o *Outbox) add(m broker.Outgoing, seq uint64) {
	o.Messages = append(o.Messages, m)
	o.Seqs = append(o.Seqs, seq)
}

// Format turns a delivery into a message that lacks only its recipient. ackPrefix starts the reply subject.
func (o *Outbox) Format(d *engine.Delivery, ackPrefix string, headersOnly bool) broker.Outgoing {
	start := len(o.arena)
	metadata := wire.Metadata{
		Deliveries: uint64(d.Attempts), StreamSeq: d.Seq, ConsumerSeq: d.Position,
		Timestamp: uint64(d.Time), Pending: d.Remaining, Mark: o.Mark,
	}
	o.arena = metadata.Append(append(o.arena, ackPrefix...))
	m := broker.Outgoing{Subject: d.Subject, Reply: slices.Clip(o.arena[start:]), Header: d.Header, Body: d.Payload}
	if headersOnly {
		m.Header = o.withField(m.Header, wire.HeaderMsgSize, strconv.Itoa(len(m.Body)))
		m.Body = nil
	}
	return m
}

// withField returns a copy of a header block with one more field.
func (o *Outbox) withField(block []byte, name, value string) []byte {
	start := len(o.arena)
	w := header.Extend(o.arena, block)
	w.Add(name, value)
	o.arena = w.End()
	return slices.Clip(o.arena[start:])
}

// messageSize returns the bytes that a message counts towards max_bytes and rate limits.
func messageSize(m *broker.Outgoing) int {
	return len(m.Subject) + len(m.Reply) + len(m.Header) + len(m.Body)
}
