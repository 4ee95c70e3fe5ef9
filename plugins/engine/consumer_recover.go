package engine

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/storage"
)

// rebuildConsumers makes the consumers anew from the store, as far as they are stored; the others go on as they are. Whoever holds a consumer keeps
// it. The index is there already.
func (s *Stream) rebuildConsumers(ctx context.Context) error {
	s.dropTailLocked()
	s.dropRecentLocked()
	k := &s.consumers
	before := k.byName
	k.byName, k.byFilter, k.all = nil, subject.Tree[[]*Consumer]{}, nil
	k.changed, k.slowest, k.refiltered = nil, nil, nil
	k.logged, k.images, k.careful = 0, 0, 0
	documents, err := s.consumerDocuments(ctx)
	if err != nil {
		return err
	}
	byNumber := make(map[uint64]*Consumer, len(documents))
	for i := range documents {
		c, err := s.consumerOf(&documents[i], before)
		if err != nil {
			return err
		}
		delete(before, c.name)
		byNumber[c.number] = c
		k.last = max(k.last, c.number)
		k.enter(c)
	}
	for _, c := range before {
		if c.settings.Volatile {
			k.enter(c)
		} else {
			c.endLocked()
		}
	}
	if err := s.replay(ctx, byNumber); err != nil {
		return err
	}
	for _, c := range k.all {
		c.resumeLocked()
	}
	slices.SortFunc(k.all, func(a, b *Consumer) int { return cmp.Compare(a.image, b.image) })
	s.sweepLocked(s.state.First) // what consumers held that were not stored
	return nil
}

// consumerDocuments are the documents of all consumers that are stored.
func (s *Stream) consumerDocuments(ctx context.Context) (all []storage.Document, err error) {
	all, err = documentsFrom(ctx, s.store.Store, s.id.consumer(""))
	if err != nil {
		return nil, fmt.Errorf("its consumers: %w", err)
	}
	return all, nil
}

// consumerOf is the consumer of a document, the same as before if there was one.
func (s *Stream) consumerOf(d *storage.Document, before map[string]*Consumer) (*Consumer, error) {
	var kept consumerDocument
	if err := json.Unmarshal(d.Value, &kept); err != nil {
		return nil, fmt.Errorf("document %q: %w", d.Key, err)
	}
	name := string(bytes.TrimPrefix(d.Key, s.id.consumer("")))
	c := before[name]
	if c == nil || c.settings.Volatile {
		c = &Consumer{stream: s, name: name}
	}
	c.created, c.number, c.revision = kept.Created, kept.Number, d.Revision
	c.settings, c.config = kept.Settings, kept.Config
	c.spare.Store(d)
	c.image, c.size = kept.Since, 0
	c.changes, c.noted = changes{}, false
	c.ledger = newLedger(kept.Settings.terms(), 1)
	return c, nil
}

// replay takes all changes that were written.
func (s *Stream) replay(ctx context.Context, byNumber map[uint64]*Consumer) error {
	k, log := &s.consumers, s.id.log(consumersLog)
	return storage.EachRecord(ctx, &s.store, log, storage.Range{First: 1}, func(page []storage.Record) error {
		for i := range page {
			s.notes = page[i].Seq
			err := readNotes(page[i].Payload, func(number uint64, written []byte) error {
				k.logged += uint64(len(written))
				c := byNumber[number]
				if c == nil || s.notes < c.image {
					return nil
				}
				if op(written[0]) == opClear {
					k.images += uint64(len(written)) - c.size
					c.image, c.imaged, c.size = s.notes, k.logged, uint64(len(written))
				}
				return readChanges(written, c.ledger.apply)
			})
			if err != nil {
				return fmt.Errorf("record %d of its consumers: %w", s.notes, err)
			}
		}
		return nil
	})
}

// resumeLocked lets a consumer go on with the messages that there are now. If the stream has lost some, what comes in their place is not skipped.
func (c *Consumer) resumeLocked() {
	s, l := c.stream, c.ledger
	c.filter = s.index.filter(c.settings.Filters)
	l.spent, l.settled = nil, nil
	c.attach()
	for place := l.first; place != 0; {
		d := l.get(place)
		next := d.higher
		if m, there := s.index.get(d.seq); !there {
			l.drop(place)
		} else if !c.filter.wants(m.subject) {
			c.markRefilteredLocked()
		}
		place = next
	}
	if last := s.state.Last; l.delivered.Consumer > 0 && l.delivered.Stream > last {
		l.do(opRetreat, l.delivered.Stream-last)
	}
	l.settled = l.settled[:0]
	c.afreshLocked()
}

// serveConsumersLocked has the consumers go on after the stream was given a front, or its store back.
func (s *Stream) serveConsumersLocked() {
	if s.open != nil { // recovery has removed messages that only volatile consumers held
		s.laterLocked()
	}
	for _, c := range s.consumers.all {
		c.lettersLocked()
		c.exhaustQueuedLocked(c.ledger.queue.count)
		c.movedLocked()
		c.readyLocked()
	}
}
