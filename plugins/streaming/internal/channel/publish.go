package channel

import (
	"bytes"
	"fmt"
	"slices"
	"sort"
	"sync"

	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/internal/wire"
	"github.com/trellismq/trellis/plugins/streaming/store"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

var batches = sync.Pool{New: func() any { return new(engine.Batch) }}

// messageSize is the memory that a message of a batch takes beyond its bytes.
const messageSize = 512

// Add copies a client's publish into the open batch, and reports whether it has begun that batch. Its acknowledgement
// will go to replyTo.
func (c *Channel) Add(p *wire.Publish, clientID string, replyTo []byte) (first bool) {
	// Reply carries the subject for the acknowledgement, a space, and the encoded acknowledgement.
	c.scratch = wire.AppendPubAck(append(append(c.scratch[:0], replyTo...), ' '), p.GUID)
	end := len(c.scratch)
	c.scratch = store.AppendReplyHeader(c.scratch, p.Reply)
	if first = c.open == nil; first {
		c.open = batches.Get().(*engine.Batch)
		c.open.Add(p.Channel, c.scratch[end:], p.Data, c.scratch[:end]).Tag = c
	} else {
		c.open.Add(nil, c.scratch[end:], p.Data, c.scratch[:end]).Subject = c.open.Messages[0].Subject
	}
	if first || clientID != c.lastAdded {
		c.lastAdded = clientID
		c.mu.Lock()
		if first {
			c.begun++
		}
		c.publishers = append(c.publishers, publisher{clientID, c.begun})
		c.mu.Unlock()
	}
	return first
}

// Take ends the open batch, and returns it with its size. It must be passed to the channel's log.
func (c *Channel) Take() (b *engine.Batch, size int) {
	b, c.open = c.open, nil
	size = sizeOf(b)
	c.takenBytes.Add(int64(size))
	return b, size
}

// TakenBytes returns the size of the batches that were taken and are not acknowledged.
func (c *Channel) TakenBytes() int64 { return c.takenBytes.Load() }

// Log returns the channel's messages.
func (c *Channel) Log() Log { return c.log }

func sizeOf(b *engine.Batch) int {
	size := len(b.Messages) * messageSize
	for i := range b.Messages {
		size += len(b.Messages[i].Body)
	}
	return size
}

// Settled receives a batch from the log. With subscribers it is acknowledged after its deliveries.
func (c *Channel) Settled(b *engine.Batch) {
	c.warnOfLimits()
	c.mu.Lock()
	if c.limits.MaxInactivity > 0 {
		c.lastActivity = c.shared.Clock.Now()
	}
	queued := !c.stopped && (c.online > 0 || c.acknowledging || len(c.settled) > 0)
	if queued {
		c.settled = append(c.settled, b)
	}
	c.mu.Unlock()
	if queued {
		c.Wake()
	} else {
		c.acknowledge(&c.direct, b)
	}
}

func (c *Channel) warnOfLimits() {
	if c.warned {
		return
	}
	state, l := c.log.State(), &c.limits
	if state.First > 1 && (l.MaxMessages > 0 && state.Messages >= uint64(l.MaxMessages) ||
		l.MaxBytes > 0 && state.Messages > 0 && state.Bytes+state.Bytes/state.Messages > uint64(l.MaxBytes)) {
		c.warned = true
		c.shared.Log.Warn(fmt.Sprintf("Channel %q has reached its limits (%d messages, %d bytes); "+
			"its oldest messages are being removed", c.name, state.Messages, state.Bytes))
	}
}

// acknowledge sends what s holds and then the results of the batches, which it recycles.
func (c *Channel) acknowledge(s *sender, settled ...*engine.Batch) {
	for _, b := range settled {
		for i := range b.Messages {
			m := &b.Messages[i]
			replyTo, ack, _ := bytes.Cut(m.Reply, []byte{' '})
			err := m.Outcome.Err
			if len(replyTo) == 0 {
				replyTo, err = c.settlePart(b, i)
			}
			if err != nil {
				ack = wire.AppendPubAckError(slices.Clip(ack), PublishErrorText(err))
			}
			if len(replyTo) > 0 {
				s.batch = append(s.batch, natsconn.Outgoing{Subject: replyTo, Body: ack})
			}
		}
	}
	s.flush(c.shared)
	if len(settled) > 0 {
		c.finish(len(settled))
	}
	for _, b := range settled {
		size := sizeOf(b)
		c.takenBytes.Add(int64(-size))
		c.shared.Released(size)
		b.Reset()
		batches.Put(b)
	}
}

// sender collects outgoing messages.
type sender struct {
	batch           []natsconn.Outgoing
	messages, bytes uint64 // of the deliveries in batch
	failing         bool   // the last send has failed
}

func (s *sender) deliver(inbox, message []byte) {
	s.batch = append(s.batch, natsconn.Outgoing{Subject: inbox, Body: message})
	s.messages++
	s.bytes += uint64(len(message))
}

// flush sends the batch. A delivery that is lost here is redelivered like any other that is not acknowledged.
func (s *sender) flush(shared *Shared) {
	if len(s.batch) == 0 {
		return
	}
	if s.messages > 0 {
		shared.Traffic.OutMessages.Add(s.messages)
		shared.Traffic.OutBytes.Add(s.bytes)
	}
	err := shared.Conn.Send(s.batch)
	if err != nil && !s.failing {
		shared.Log.Warn(fmt.Sprintf("Cannot send to clients: %v", err))
	}
	clear(s.batch)
	*s = sender{batch: s.batch[:0], failing: err != nil}
}

// barrier is a call that waits until a number of batches are acknowledged.
type barrier struct {
	batches uint64
	call    func()
}

// publisher says that a batch has publishes of a client.
type publisher struct {
	clientID string
	batch    uint64
}

// AfterPublishes calls f when the publishes of a client are acknowledged, which may be at once.
func (c *Channel) AfterPublishes(clientID string, f func()) {
	c.mu.Lock()
	var last uint64
	for _, p := range c.publishers {
		if p.clientID == clientID {
			last = p.batch
		}
	}
	waits := last > 0
	if waits {
		later := sort.Search(len(c.barriers), func(i int) bool { return c.barriers[i].batches > last })
		c.barriers = slices.Insert(c.barriers, later, barrier{last, f})
	}
	c.mu.Unlock()
	if !waits {
		f()
	}
}

// finish counts acknowledged batches, and runs the calls that have waited for them.
func (c *Channel) finish(batches int) {
	c.mu.Lock()
	c.finished += uint64(batches)
	if c.finished == c.begun {
		c.publishers = c.publishers[:0] // keeps its memory
	}
	for len(c.publishers) > 0 && c.publishers[0].batch <= c.finished {
		c.publishers = c.publishers[1:]
	}
	n := 0
	for n < len(c.barriers) && c.barriers[n].batches <= c.finished {
		n++
	}
	passed := c.barriers[:n]
	c.barriers = c.barriers[n:]
	c.mu.Unlock()
	for _, b := range passed {
		b.call()
	}
}
