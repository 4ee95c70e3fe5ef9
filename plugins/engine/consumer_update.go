package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

func (c *Consumer) usableLocked() error {
	if c.gone {
		return ErrConsumerGone
	}
	return c.stream.stopped
}

// Update gives the consumer other settings, but for those of its start, and returns when they are durable. Messages that it has
// passed are not looked at again.
func (c *Consumer) Update(ctx context.Context, settings ConsumerSettings, config []byte) error {
	s := c.stream
	s.mu.Lock()
	if err := cmp.Or(c.usableLocked(), s.checkConsumerLocked(c.name, settings, config)); err != nil {
		s.mu.Unlock()
		return err
	}
	lowest, refilter := c.lowestLocked(), !slices.Equal(settings.Filters, c.settings.Filters)
	if c.settings.DeadLetters && !settings.DeadLetters {
		c.keepLettersLocked()
	}
	s.consumers.leave(c)
	c.settings, c.config = settings, config
	s.consumers.enter(c)
	c.ledger.adopt(settings.terms())
	c.exhaustQueuedLocked(c.ledger.queue.count)
	if refilter {
		c.refilterLocked()
		s.sweepLocked(lowest)
	}
	c.movedLocked()
	c.readyLocked()
	if settings.Volatile {
		s.mu.Unlock()
		return nil
	}
	if err := c.keepLocked(ctx); err != nil {
		return fmt.Errorf("updating consumer %q: %w", c.name, err)
	}
	return nil
}

// exhaustQueuedLocked gives up on messages that wait for redelivery although they have reached the delivery limit,
// which happens when the limit is lowered. It checks the first n in the queue. Other pending messages are checked
// when their ack wait or delay ends.
func (c *Consumer) exhaustQueuedLocked(n int) {
	l := c.ledger
	for place := l.queue.first; place != 0 && n > 0; n-- {
		d := l.get(place)
		place = d.next
		if l.atLimit(d) {
			l.do(opNak, l.back(d.seq))
			c.turn++
		}
	}
}

// refilterLocked makes other filters count for what comes. On an interest stream the consumer gives up the
// unacknowledged messages that no longer match. On a work queue it keeps them: a worker has them, and its
// acknowledgement must remove them.
func (c *Consumer) refilterLocked() {
	s, l := c.stream, c.ledger
	c.filter.drop()
	c.filter = s.index.filter(c.settings.Filters)
	if passed := c.passedLocked(); passed >= l.next {
		l.do(opSkip, passed+1-l.next)
	}
	c.afreshLocked()
	if s.settings.Retention != Interest {
		if l.first != 0 {
			c.markRefilteredLocked()
		}
		return
	}
	for place := l.first; place != 0; {
		d := l.get(place)
		next := d.higher
		if m, ok := s.index.get(d.seq); !ok || !c.filter.wants(m.subject) {
			l.drop(place)
		}
		place = next
	}
	l.settled = l.settled[:0]
}

// afreshLocked forgets what was known of the messages to come.
func (c *Consumer) afreshLocked() {
	c.dropRetainedLocked(len(c.live.retained))
	c.turn++
	c.rest.known, c.stalled, c.scanned, c.dry = false, false, 0, false
	c.stream.consumers.careful = 0
}

// Reset makes a message the next to be delivered, and forgets all deliveries. The sequence may be yet to come; 0 is the first above the floor.
func (c *Consumer) Reset(ctx context.Context, seq uint64) error {
	s := c.stream
	s.mu.Lock()
	err := c.usableLocked()
	if err == nil && seq != maxSequence+1 { // that is where a consumer stands behind the highest sequence
		err = checkSequence(seq)
	}
	if err != nil {
		s.mu.Unlock()
		return err
	}
	if seq == 0 {
		seq = c.ledger.floor().Stream + 1
	}
	lowest := c.lowestLocked()
	c.ledger.do(opClear, 0, seq-1)
	c.afreshLocked()
	s.sweepLocked(lowest)
	c.movedLocked()
	c.readyLocked()
	if err := s.finishLocked(ctx); err != nil {
		return fmt.Errorf("resetting consumer %q: %w", c.name, err)
	}
	return nil
}

// Delete ends the consumer, and returns when that is durable. Whoever waits for Front.Ready waits in vain.
func (c *Consumer) Delete(ctx context.Context) error {
	s := c.stream
	s.mu.Lock()
	if err := c.usableLocked(); err != nil {
		s.mu.Unlock()
		return err
	}
	lowest := c.lowestLocked()
	c.endLocked()
	s.sweepLocked(lowest)
	if !c.settings.Volatile {
		st := s.openLocked()
		st.others = append(st.others, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: s.id.consumer(c.name)}})
	}
	if err := s.finishLocked(ctx); err != nil {
		return fmt.Errorf("deleting consumer %q: %w", c.name, err)
	}
	return nil
}

// endLocked makes the stream forget the consumer.
func (c *Consumer) endLocked() {
	k := &c.stream.consumers
	k.leave(c)
	k.images -= c.size
	delete(k.refiltered, c)
	c.busyLocked()
	c.setLiveLocked(false)
	c.gone = true
	c.filter.drop()
	c.stream.engine.wheel.Stop(&c.timer)
}
