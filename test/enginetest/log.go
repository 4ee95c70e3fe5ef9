package enginetest

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
)

// recorder is a driver, and the one store that it opens, which keeps a copy of each batch.
type recorder struct {
	storage.Driver
	storage.Store
	whole bool // the store was empty before the first of them

	mu      sync.Mutex
	batches []storage.Batch
}

func (r *recorder) Open(ctx context.Context, settings *option.Settings, h host.Host) (storage.Store, storage.Opening, error) {
	opened, opening, err := r.Driver.Open(ctx, settings, h)
	r.Store, r.whole = opened, opening.Previous.Logs+opening.Previous.Documents == 0
	return r, opening, err
}

func (r *recorder) Submit(b *storage.Batch, done func(error)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	kept := clone(b)
	err := r.Store.Submit(b, done)
	if err == nil {
		r.batches = append(r.batches, kept)
	}
	return err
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

// replayer is a driver whose stores begin with what was recorded.
type replayer struct {
	memory.Driver
	log *recorder
}

func (r replayer) Open(ctx context.Context, settings *option.Settings, h host.Host) (storage.Store, storage.Opening, error) {
	opened, opening, err := r.Driver.Open(ctx, settings, h)
	if err != nil {
		return nil, opening, err
	}
	if err := r.log.replay(opened, opening.Epoch); err != nil {
		_, closing := opened.Close(ctx)
		return nil, opening, errors.Join(err, closing)
	}
	opening, err = opened.Reopen(ctx)
	return opened, opening, err
}

func (r *recorder) replay(into storage.Store, epoch uint64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	done := make(chan error, 1)
	for i, b := range r.batches {
		b.Epoch, b.Number = epoch, uint64(i+1)
		if err := into.Submit(&b, func(err error) { done <- err }); err != nil {
			return err
		}
		if err := <-done; err != nil {
			return err
		}
	}
	return nil
}
