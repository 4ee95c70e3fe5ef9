package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/internal/base/storefault"
	"github.com/trellismq/trellis/sdk/storage"
)

// salvager copies a damaged driver's store to an empty one. It copies a stream whole or not at all, and
// fails rather than leave out one that is not replaceable.
type salvager struct {
	owner         *Store
	from          storage.Reader
	to            storage.Store
	epoch, number uint64 // of the last batch
	replaceable   storefault.Replaceable
	omitted       map[StreamID]bool
}

// run copies the store. If the documents cannot be read, it omits all streams, and keeps only the envelope.
func (c *salvager) run(ctx context.Context, envelope []storage.Document) error {
	c.omitted = make(map[StreamID]bool)
	documentsErr := storage.EachDocument(ctx, c.from, func(*storage.Document) error { return nil })
	var created []storage.LogID
	err := storage.EachLog(ctx, c.from, func(l *storage.LogInfo) error {
		if documentsErr != nil {
			return c.omit(l, documentsErr)
		}
		created = append(created, l.ID)
		return c.omit(l, c.copyLog(ctx, l))
	})
	if err != nil {
		return err
	}
	for _, id := range created {
		if !c.omitted[StreamOfLog(id)] {
			continue
		}
		if err := c.write(storage.Op{Kind: storage.Drop, Log: id}); err != nil {
			return err
		}
	}
	if documentsErr == nil {
		return storage.EachDocument(ctx, c.from, c.copyDocument)
	}
	if len(envelope) == 0 {
		return nil
	}
	return c.copyDocument(&envelope[0])
}

// omit leaves out the stream of a log if err is damage. It returns any other error unchanged.
func (c *salvager) omit(l *storage.LogInfo, err error) error {
	if _, damaged := errors.AsType[*storage.DamageError](err); !damaged {
		return err
	}
	id := StreamOfLog(l.ID)
	if l.Label != ModuleLabel && !c.replaceable(id) {
		return fmt.Errorf("no other server leads the stream of log %q, so this may be its only copy: %w",
			cmp.Or(l.Label, l.ID.String()), err)
	}
	c.omitted[id] = true
	return nil
}

func (c *salvager) copyLog(ctx context.Context, l *storage.LogInfo) error {
	if err := c.write(storage.Op{Kind: storage.Create, Log: l.ID, Label: l.Label}); err != nil {
		return err
	}
	mismatch := &storage.DamageError{
		Log: l.ID, Where: "the database", Why: "the rows of a log are missing or out of order"}
	var count, last uint64
	err := storage.EachRecord(ctx, c.from, l.ID, storage.Range{First: 1}, func(page []storage.Record) error {
		for i := range page {
			if page[i].Seq <= last {
				return mismatch
			}
			last = page[i].Seq
		}
		count += uint64(len(page))
		return c.write(storage.Op{Kind: storage.Append, Log: l.ID, Records: page})
	})
	switch {
	case err != nil:
		return err
	case count != l.Count:
		return mismatch
	case last >= l.Last:
		return nil
	}
	filler := storage.Record{Seq: l.Last} // it raises the log's last sequence
	filler.Sum = storage.RecordSum(&filler)
	return c.write(
		storage.Op{Kind: storage.Append, Log: l.ID, Records: []storage.Record{filler}},
		storage.Op{Kind: storage.Remove, Log: l.ID, Ranges: []storage.Range{{First: l.Last, Last: l.Last}}},
	)
}

func (c *salvager) copyDocument(d *storage.Document) error {
	if !bytes.Equal(d.Key, envelopeKey) {
		plain := *d
		plain.Value = bytes.Clone(d.Value) // it is decrypted in place
		if err := c.owner.openDocument(&plain); err != nil {
			return err
		}
		if id, ok := StreamOfDocument(plain.Key); ok && c.omitted[id] {
			return nil
		}
	}
	return c.write(storage.Op{Kind: storage.Put, Document: *d})
}

func (c *salvager) write(ops ...storage.Op) error {
	c.number++
	done := make(chan error, 1)
	batch := &storage.Batch{Epoch: c.epoch, Number: c.number, Ops: ops}
	if err := c.to.Submit(batch, func(err error) { done <- err }); err != nil {
		return err
	}
	return <-done
}
