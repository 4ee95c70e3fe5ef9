package channel

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/clock/timebase"
	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/plugins/streaming/store"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// saveInterval is the longest time until a changed position is written to the registry.
	saveInterval = 50 * time.Millisecond
	// readRetry is the time until a read that has failed is repeated.
	readRetry = time.Second
	// maxSendMessages is the number of collected deliveries at which they are sent, even within a round.
	maxSendMessages = 4096
	// idleTime is the time without a round after which a channel frees its buffers.
	idleTime = 10 * time.Second
)

var deliverFromBatch = fastpath.Enabled("stan-deliver-from-batch")

// deliverer is the state of a channel's goroutine.
type deliverer struct {
	*Channel
	buffers
	clock   *timebase.Clock
	now     int64 // at the start of the round or the end of the last read, in steady time
	next    int64 // time of the next round
	saveAt  int64 // 0: no group has changed
	maxSize int   // of a delivery in this round; 0: there is no limit
	failed  bool  // a read of this round has failed
	failing bool  // a read of this round or the last has failed, which was logged
}

// buffers is the memory that rounds reuse.
type buffers struct {
	out       sender
	batches   []*engine.Batch // that this round acknowledges
	serving   []*group
	fresh     page // the messages of batches
	stored    page // the last page of this round that was read from the log
	frame     storage.Frame
	expired   []uint64
	resending []byte // the redeliveries in out
}

func (d *deliverer) run(ctx context.Context) {
	defer close(d.done)
	timer, release := d.shared.Clock.After(idleTime)
	defer func() { release() }()
	var armed int64 // the time at which the timer fires; 0: it has fired
	for {
		idle := false
		select {
		case <-d.wake:
		case <-timer:
			idle, armed = d.next == never, 0
		case <-ctx.Done():
			d.mu.Lock()
			d.stopped = true
			settled := d.settled
			d.mu.Unlock()
			d.acknowledge(&d.out, settled...)
			return
		}
		d.round(ctx)
		if next := min(d.next, d.now+int64(idleTime)); idle && d.next == never {
			d.buffers = buffers{}
		} else if armed == 0 || next < armed {
			armed = next
			release()
			timer, release = d.shared.Clock.After(time.Duration(next - d.clock.Steady()))
		}
	}
}

// round gives each group its due redeliveries and one page of new messages, and acknowledges the stored publishes.
func (d *deliverer) round(ctx context.Context) {
	d.now, d.next = d.clock.Steady(), never
	d.failing, d.failed = d.failed, false
	if d.shared.EnforcesMaxPayload {
		d.maxSize = d.shared.Conn.MaxPayload()
	}
	d.mu.Lock()
	d.batches, d.settled = d.settled, d.batches
	d.acknowledging = len(d.batches) > 0
	d.serving = append(d.serving, d.groups...)
	d.mu.Unlock()

	mark := d.mark() // no older than that of any group, and no newer than any page
	for _, g := range d.serving {
		if d.followLog(ctx, g, mark) && d.redeliver(ctx, g) {
			d.deliverNew(ctx, g)
		}
		if len(d.out.batch) >= maxSendMessages {
			d.flush()
		}
	}
	d.acknowledge(&d.out, d.batches...)
	clear(d.batches)
	clear(d.serving)
	d.batches, d.serving, d.resending = d.batches[:0], d.serving[:0], d.resending[:0]
	d.fresh.reset()
	d.stored.reset()

	d.mu.Lock()
	defer d.mu.Unlock()
	d.acknowledging = false
	d.scheduleLocked()
}

// scheduleLocked saves the changed groups if it is time to, and determines the time of the next round.
func (d *deliverer) scheduleLocked() {
	if d.saveAt != 0 && d.saveAt <= d.now || len(d.dropped) > 0 {
		d.saveChangedLocked()
		d.saveAt = 0
	}
	for _, g := range d.groups {
		if g.changed && d.saveAt == 0 {
			d.saveAt = d.now + int64(saveInterval)
		}
		if len(g.members) > 0 && g.pending.live > 0 && (!d.failed || g.due > d.now) {
			d.next = min(d.next, g.due)
		}
	}
	if d.saveAt != 0 {
		d.next = min(d.next, d.saveAt)
	}
	if d.failed {
		d.next = min(d.next, d.now+int64(readRetry))
	}
}

func (d *deliverer) flush() {
	d.out.flush(d.shared)
	d.resending = d.resending[:0]
}

// deliverNew sends a group the next messages, as far as its members have room and one page goes.
func (d *deliverer) deliverNew(ctx context.Context, g *group) {
	d.mu.Lock()
	next, room := g.lastSent+1, g.room()
	d.mu.Unlock()
	if room == 0 {
		return
	}
	p, last := d.freshPage(next), d.log.State().Last
	if p == nil && next <= last {
		p = d.read(ctx, next, int(min(uint64(room), last-next+1)))
	}
	if p == nil {
		return
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	if g.due <= dueRecovered && g.pending.live > 0 { // a member has come or gone, and redeliveries go first
		d.Wake()
		return
	}
	if p.lostFrom > 0 {
		d.passLostLocked(g, p.lostFrom, min(p.last, last))
		return
	}
	messages := p.from(next)
	for i := range messages {
		s := g.choose(false)
		if s == nil {
			return
		}
		deadline := d.now + int64(s.ackWait)
		if g.pending.live == 0 {
			g.due = never
		}
		g.pending.add(pending{seq: messages[i].seq, deadline: deadline, holder: s})
		g.lastSent, g.due, g.changed = messages[i].seq, min(g.due, deadline), true
		if d.maxSize > 0 && p.size(&messages[i]) > d.maxSize {
			d.deferOversizedLocked(g, g.pending.find(messages[i].seq))
			continue
		}
		s.Trace("Delivering", messages[i].seq)
		d.out.deliver(s.inbox, p.bytes(&messages[i]))
		for _, part := range p.laterParts[messages[i].seq] {
			d.out.deliver(s.inbox, part)
		}
	}
	if g.lastSent < p.last { // transforms have dropped the rest of the page
		g.lastSent = p.last
		g.changed = true
	}
	if p.last >= next && g.lastSent < last {
		d.Wake()
	}
}

// freshPage returns the messages that this round acknowledges, if they have no gap and include seq.
func (d *deliverer) freshPage(seq uint64) *page {
	p := &d.fresh
	if len(d.batches) == 0 || !deliverFromBatch || seq < d.batches[0].Messages[0].Outcome.Seq {
		return nil
	}
	if len(p.messages) == 0 && !d.transformsDeliveries() {
		d.encodeBatches()
	}
	if !p.covers(seq) {
		return nil
	}
	return p
}

// encodeBatches fills the fresh page up to the first rejected message or gap. A log that does not report the time of
// its messages leaves it empty.
func (d *deliverer) encodeBatches() {
	p := &d.fresh
	for _, b := range d.batches {
		for i := range b.Messages {
			m := &b.Messages[i]
			if m.Outcome.Err != nil || m.Outcome.Time == 0 || p.first != 0 && m.Outcome.Seq != p.last+1 {
				return
			}
			p.add(d.name, m.Outcome.Seq, m.Outcome.Time, store.Reply(m.Header), m.Body)
			p.first = p.messages[0].seq
		}
	}
}

// read returns a page of up to n messages from a sequence on, which is empty if there are none, or nil after an error.
func (d *deliverer) read(ctx context.Context, from uint64, n int) *page {
	p := &d.stored
	if p.covers(from) {
		return p
	}
	if len(p.messages) > 0 {
		d.flush() // it may point into the page
	}
	p.reset()
	err := d.log.Read(ctx, from, n, &d.frame)
	if err == nil {
		err = d.addRecords(ctx, p, d.frame.Records)
	} else if first, last := lostRange(err); last >= from {
		p.lostFrom = max(first, from)
		p.last = last
		err = nil
	}
	d.now = d.clock.Steady()
	if err != nil {
		d.noteFailedRead(ctx, from, err)
		return nil
	}
	p.first = from
	return p
}

// noteFailedRead has the round repeated, and logs the first of consecutive failures.
func (d *deliverer) noteFailedRead(ctx context.Context, seq uint64, err error) {
	if !d.failing && ctx.Err() == nil {
		d.shared.Log.Error(fmt.Sprintf("Error looking up message %q:%d (%s)", d.name, seq, redact.Rejection(err)))
	}
	d.failing, d.failed = true, true
}

func (d *deliverer) addRecords(ctx context.Context, p *page, records []storage.Record) error {
	if len(records) == 1 && records[0].Time == store.Withheld {
		p.last = records[0].Seq
		return nil
	}
	if d.transformsDeliveries() || d.transforms != nil && slices.ContainsFunc(records, isCopy) {
		return d.addTransformed(ctx, p, records)
	}
	for i := range records {
		r := &records[i]
		p.add(d.name, r.Seq, r.Time, store.Reply(r.Header), r.Payload)
	}
	return nil
}
