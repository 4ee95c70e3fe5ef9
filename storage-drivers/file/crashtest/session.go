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

// patience is how long a store may take for anything.
const patience = time.Minute

// Opener opens a store on a disk.
type Opener func(d disk.Disk) (storage.Store, storage.Opening, error)

// session is an open store whose history is noted.
type session struct {
	*history
	*workload
	open   Opener
	store  storage.Store
	epoch  uint64
	number uint64             // of the last batch submitted
	model  *storagetest.Model // after it
	flying []*flight
}

// flight is a batch that is on its way.
type flight struct {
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
	if err := s.take(opening); err != nil {
		return errors.Join(err, s.abandon())
	}
	return nil
}

// take goes on from where the store is, and checks that it is there.
func (s *session) take(o storage.Opening) error {
	at, err := s.opened(o)
	if err != nil {
		return err
	}
	s.epoch = o.Epoch
	s.number = 0
	s.model = at.model
	return s.compare()
}

// compare compares all that readers see with what they should see. Nothing is on its way.
func (s *session) compare() error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return s.visible().Compare(ctx, calm{s.store})
}

// calm is a store that does not tell of remainders of batches that never were: a loss of power leaves such.
type calm struct{ storage.Store }

func (c calm) Logs(ctx context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	list, err := c.Store.Logs(ctx, from, n)
	for i := range list {
		if cut := list[i].Cut; cut != nil && !cut.Acknowledged {
			list[i].Cut = nil
		}
	}
	return list, err
}

// submit hands over a random batch.
func (s *session) submit(durability storage.Durability) error {
	ops, after := s.batch(s.model)
	b := &storage.Batch{Epoch: s.epoch, Number: s.number + 1, Durability: durability, Ops: ops}
	f := &flight{s.add(b, after), make(chan error, 1)}
	err := s.store.Submit(b, func(err error) {
		if err == nil {
			s.done(f.step)
		}
		if err == nil && durability == storage.Durable {
			s.ack(f.step)
		}
		f.done <- err
	})
	if errors.Is(err, storage.ErrBusy) {
		s.drop()
		return s.land()
	}
	if err != nil {
		s.drop()
		return fmt.Errorf("submit: %w", err)
	}
	s.number = b.Number
	s.model = after
	s.flying = append(s.flying, f)
	return nil
}

// land waits for the batches on their way, and returns the first error.
func (s *session) land() error {
	var first error
	for _, f := range s.flying {
		select {
		case err := <-f.done:
			if err != nil && first == nil {
				first = fmt.Errorf("batch %d of epoch %d: %w", f.step.number, f.step.epoch, err)
			}
		case <-time.After(patience):
			return fmt.Errorf("batch %d of epoch %d is not done after %v", f.step.number, f.step.epoch, patience)
		}
	}
	s.flying = s.flying[:0]
	return first
}

// sync makes all submitted so far durable.
func (s *session) sync() error {
	last := s.last()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := s.store.Sync(ctx); err != nil {
		return fmt.Errorf("sync: %w", err)
	}
	s.ack(last)
	return nil
}

// refuse submits a batch that cannot be applied, and reopens the store after it.
func (s *session) refuse() error {
	if err := s.land(); err != nil {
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
	if err := s.land(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	opening, err := s.store.Reopen(ctx)
	if err != nil {
		return fmt.Errorf("reopen: %w", err)
	}
	return s.take(opening)
}

// restart closes the store and opens it again.
func (s *session) restart() error {
	if err := s.close(); err != nil {
		return err
	}
	return s.start()
}

// close closes the store. All that was taken is durable then.
func (s *session) close() error {
	if err := errors.Join(s.land(), s.abandon()); err != nil {
		return err
	}
	s.ack(s.last())
	return nil
}

// abandon closes the store whatever it holds.
func (s *session) abandon() error {
	if s.store == nil {
		return nil
	}
	store := s.store
	s.store = nil
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if _, err := store.Close(ctx); err != nil {
		return fmt.Errorf("close: %w", err)
	}
	return nil
}

// scrub lets the store verify everything.
func (s *session) scrub() error {
	found, err := scrub(s.store)
	if err == nil && len(found) > 0 {
		err = fmt.Errorf("check found damage: %+v", found)
	}
	return err
}

// scrub returns all damage that Check finds.
func scrub(store storage.Store) ([]storage.Damage, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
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
