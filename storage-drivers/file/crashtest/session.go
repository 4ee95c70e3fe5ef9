package crashtest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

// timeout is how long a store may take for any call.
const timeout = time.Minute

// Opener opens a store on a disk.
type Opener func(d disk.Disk) (storage.Store, storage.Opening, error)

// session is an open store whose history is recorded.
type session struct {
	*history
	*workload
	open    Opener
	store   storage.Store
	class   storage.Class
	epoch   uint64
	number  uint64             // of the last batch submitted
	model   *storagetest.Model // the content after that batch
	pending []*pendingBatch
}

// pendingBatch is a batch that is submitted and not yet awaited.
type pendingBatch struct {
	step *step
	done chan error
}

// begin opens the store of a history.
func begin(h *history, w *workload, open Opener) (*session, error) {
	s := &session{history: h, workload: w, open: open}
	return s, s.start()
}

func (s *session) start() error {
	store, opening, err := s.open(s.disk)
	if err != nil {
		return fmt.Errorf("open: %w", err)
	}
	s.store = store
	if err := s.adopt(opening); err != nil {
		return errors.Join(err, s.abandon())
	}
	return nil
}

// adopt continues from the step that an opening reports, and verifies the store's content.
func (s *session) adopt(o storage.Opening) error {
	at, err := s.opened(o)
	if err != nil {
		return err
	}
	s.class = o.Class
	s.epoch = o.Epoch
	s.number = 0
	s.model = at.model
	return s.compare()
}

// compare compares what readers see with the model. No batch may be pending.
func (s *session) compare() error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return s.visible().Compare(ctx, withoutTornCuts{s.store})
}

// withoutTornCuts hides the cuts of unacknowledged batches, which any power loss may leave.
type withoutTornCuts struct{ storage.Store }

func (c withoutTornCuts) Logs(ctx context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	list, err := c.Store.Logs(ctx, from, n)
	for i := range list {
		if cut := list[i].Cut; cut != nil && !cut.Acknowledged {
			list[i].Cut = nil
		}
	}
	return list, err
}

// acknowledge records that a step survives what the store's class promises.
func (s *session) acknowledge(done *step) {
	if s.class == storage.SurvivesProcess {
		s.keep(done)
	} else {
		s.ack(done)
	}
}

// submit submits a random batch.
func (s *session) submit(durability storage.Durability) error {
	ops, after := s.batch(s.model)
	b := &storage.Batch{Epoch: s.epoch, Number: s.number + 1, Durability: durability, Ops: ops}
	f := &pendingBatch{s.add(b, after), make(chan error, 1)}
	err := s.store.Submit(b, func(err error) {
		if err == nil {
			s.done(f.step)
		}
		if err == nil && durability == storage.Durable {
			s.acknowledge(f.step)
		}
		f.done <- err
	})
	if errors.Is(err, storage.ErrBusy) {
		s.drop()
		return s.await()
	}
	if err != nil {
		s.drop()
		return fmt.Errorf("submit: %w", err)
	}
	s.number = b.Number
	s.model = after
	s.pending = append(s.pending, f)
	return nil
}

// await waits for the pending batches, and returns the first error.
func (s *session) await() error {
	var first error
	for _, f := range s.pending {
		select {
		case err := <-f.done:
			if err != nil && first == nil {
				first = fmt.Errorf("batch %d of epoch %d: %w", f.step.number, f.step.epoch, err)
			}
		case <-time.After(timeout):
			return fmt.Errorf("batch %d of epoch %d is not done after %v", f.step.number, f.step.epoch, timeout)
		}
	}
	s.pending = s.pending[:0]
	return first
}

// sync makes all submitted batches durable.
func (s *session) sync() error {
	last := s.last()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := s.store.Sync(ctx); err != nil {
		return fmt.Errorf("sync: %w", err)
	}
	s.acknowledge(last)
	return nil
}

// refuse submits a batch that cannot be applied, and reopens the store after it.
func (s *session) refuse() error {
	if err := s.await(); err != nil {
		return err
	}
	b := &storage.Batch{Epoch: s.epoch, Number: s.number + 1, Ops: s.refused(s.model)}
	done := make(chan error, 1)
	if err := s.store.Submit(b, func(err error) { done <- err }); err != nil {
		return fmt.Errorf("submit: %w", err)
	}
	if err := <-done; !errors.Is(err, storage.ErrNoLog) {
		return fmt.Errorf("a batch for a log that is not there: %w", err)
	}
	return s.reopen()
}

func (s *session) reopen() error {
	if err := s.await(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	opening, err := s.store.Reopen(ctx)
	if err != nil {
		return fmt.Errorf("reopen: %w", err)
	}
	return s.adopt(opening)
}

// restart closes the store and opens it again.
func (s *session) restart() error {
	if err := s.close(); err != nil {
		return err
	}
	return s.start()
}

// close closes the store, which makes all accepted batches durable.
func (s *session) close() error {
	if err := errors.Join(s.await(), s.abandon()); err != nil {
		return err
	}
	s.ack(s.last())
	return nil
}

// abandon closes the store without recording anything as durable.
func (s *session) abandon() error {
	if s.store == nil {
		return nil
	}
	store := s.store
	s.store = nil
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if _, err := store.Close(ctx); err != nil {
		return fmt.Errorf("close: %w", err)
	}
	return nil
}

// scrub has the store verify all its data.
func (s *session) scrub() error {
	found, err := scrub(s.store)
	if err == nil && len(found) > 0 {
		err = fmt.Errorf("check found damage: %+v", found)
	}
	return err
}

// scrub returns all damage that Check finds.
func scrub(store storage.Store) ([]storage.Damage, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var found []storage.Damage
	for cursor := []byte(nil); ; {
		slice, err := store.Check(ctx, cursor, 64<<10)
		if err != nil {
			return found, fmt.Errorf("check: %w", err)
		}
		found = append(found, slice.Damage...)
		cursor = slice.Cursor
		if cursor == nil {
			return found, nil
		}
	}
}
