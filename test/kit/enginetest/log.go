package enginetest

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// commands are the command log of one store.
type commands struct {
	partial atomic.Bool // it is not known to lead to what the store holds

	mu      sync.Mutex
	batches []storage.Batch
}

// begin notes batches that make what a store holds already. They are of no epoch. No batch makes damage.
func (c *commands) begin(ctx context.Context, from storage.Reader) {
	logs := storage.EachLog(ctx, from, func(l *storage.LogInfo) error { return c.retell(ctx, from, l) })
	documents := storage.EachDocument(ctx, from, func(d *storage.Document) error {
		c.note(storage.Op{Kind: storage.Put, Document: *d})
		return nil
	})
	c.doubt(errors.Join(logs, documents))
}

// doubt gives the log up if there is an error.
func (c *commands) doubt(err error) {
	if err != nil {
		c.partial.Store(true)
	}
}

// retell notes the operations that make a log.
func (c *commands) retell(ctx context.Context, from storage.Reader, l *storage.LogInfo) error {
	last := uint64(0)
	c.note(storage.Op{Kind: storage.Create, Log: l.ID, Label: l.Label})
	err := storage.EachRecord(ctx, from, l.ID, storage.Range{First: 1}, func(page []storage.Record) error {
		last = page[len(page)-1].Seq
		c.note(storage.Op{Kind: storage.Append, Log: l.ID, Records: page})
		return nil
	})
	if last < l.Last { // the newest record was removed, and its sequence stays used
		c.note(storage.Op{Kind: storage.Append, Log: l.ID, Records: []storage.Record{{Seq: l.Last}}})
		c.note(storage.Op{Kind: storage.Remove, Log: l.ID, Ranges: []storage.Range{{First: l.Last, Last: l.Last}}})
	}
	return err
}

func (c *commands) note(op storage.Op) {
	c.batches = append(c.batches, clone(&storage.Batch{Ops: []storage.Op{op}}))
}

// submit keeps a copy of a batch if a store takes it.
func (c *commands) submit(to storage.Store, b *storage.Batch, done func(error)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	kept := clone(b)
	err := to.Submit(b, done)
	if err == nil {
		c.batches = append(c.batches, kept)
	}
	return err
}

// recorder is a driver, and the one store that it opens, with a command log.
type recorder struct {
	storage.Driver
	storage.Store
	commands
}

func (r *recorder) Open(ctx context.Context, settings *option.Settings, h host.Host) (storage.Store, storage.Opening, error) {
	opened, opening, err := r.Driver.Open(ctx, settings, h)
	if r.Store = opened; err == nil {
		r.begin(ctx, opened)
	}
	return r, opening, err
}

func (r *recorder) Submit(b *storage.Batch, done func(error)) error {
	return r.submit(r.Store, b, done)
}

// Reopen forgets the batches that turn out not to have been committed.
func (r *recorder) Reopen(ctx context.Context) (storage.Opening, error) {
	opening, err := r.Store.Reopen(ctx)
	if err != nil {
		return opening, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	last := opening.Previous
	r.batches = slices.DeleteFunc(r.batches, func(b storage.Batch) bool {
		return b.Epoch > last.Epoch || b.Epoch == last.Epoch && b.Number > last.Number
	})
	return opening, nil
}

// clone copies a batch with all that its submitter may use again.
func clone(b *storage.Batch) storage.Batch {
	ops := slices.Clone(b.Ops)
	for i := range ops {
		op := &ops[i]
		op.Records, op.Ranges = slices.Clone(op.Records), slices.Clone(op.Ranges)
		op.Document.Key, op.Document.Value = slices.Clone(op.Document.Key), slices.Clone(op.Document.Value)
		for k := range op.Records {
			r := &op.Records[k]
			r.Subject, r.Header, r.Payload = slices.Clone(r.Subject), slices.Clone(r.Header), slices.Clone(r.Payload)
		}
	}
	return storage.Batch{Epoch: b.Epoch, Number: b.Number, Ops: ops}
}

// replay commits all batches to another store.
func (c *commands) replay(ctx context.Context, to *store.Store) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	into, opening := to.Session()
	done := make(chan error, 1)
	for i, b := range c.batches {
		b.Epoch, b.Number = opening.Epoch, uint64(i+1)
		if err := into.Submit(&b, func(err error) { done <- err }); err != nil {
			return err
		}
		if err := <-done; err != nil {
			return err
		}
	}
	_, err := into.Close(ctx)
	return err
}
