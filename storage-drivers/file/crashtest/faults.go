package crashtest

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// runFault makes the disk fail until the store stops, checks that the store can still be read, heals the disk and
// reopens the store.
func (s *session) runFault() error {
	if err := s.await(); err != nil {
		return err
	}
	wanted := s.injectFault()
	var failure error
	for tries := 0; failure == nil && tries < 200; tries++ {
		failure = s.submit(storage.Durable)
		if failure == nil && s.random.IntN(3) == 0 {
			failure = s.await()
		}
	}
	awaited := s.await()
	triggered := s.disk.Heal()
	failure = errors.Join(failure, awaited)
	switch {
	case failure == nil && triggered: // background work hit the fault, and may or may not stop the store
		return s.reopen()
	case failure == nil: // the store did not reach the fault
		return nil
	}
	if !errors.Is(failure, wanted) && !errors.Is(failure, storage.ErrStopped) {
		return fmt.Errorf("the disk failed with %v, the store with: %w", wanted, failure)
	}
	next := &storage.Batch{Epoch: s.epoch, Number: s.number + 1}
	if err := s.store.Submit(next, func(error) {}); !errors.Is(err, storage.ErrStopped) {
		return fmt.Errorf("submit after %v: %w", failure, err)
	}
	if err := s.compare(); err != nil {
		return fmt.Errorf("after %v: %w", failure, err)
	}
	return s.reopen()
}

// injectFault makes the disk fail, and returns the error that the store should report.
func (s *session) injectFault() error {
	skip := s.random.IntN(6)
	switch s.random.IntN(7) {
	case 0:
		s.disk.Limit(s.disk.Used() + int64(skip)*4096)
		return storage.ErrFull
	case 1:
		s.disk.SetReadOnly()
		return syscall.EROFS
	case 2:
		s.disk.Inject(faulty.Fault{Kind: faulty.Sync, Skip: skip, Times: 1})
	case 3:
		s.disk.Inject(faulty.Fault{Kind: faulty.Create, Skip: skip % 2})
	case 4:
		s.disk.Inject(faulty.Fault{Kind: faulty.SyncDir, Skip: skip % 2, Times: 1})
	case 5:
		s.disk.Inject(faulty.Fault{Kind: faulty.Open, Skip: skip, Times: 1 + skip%2})
	default:
		s.disk.Inject(faulty.Fault{Kind: faulty.Write, Skip: skip, Times: 1, Keep: s.random.IntN(5000)})
	}
	return syscall.EIO
}

// runReadFault makes disk reads fail while the store is opened and read. Each call must either fail or return correct
// data.
func (s *session) runReadFault() error {
	if err := s.close(); err != nil {
		return err
	}
	s.disk.Inject(faulty.Fault{Kind: faulty.Read, Skip: s.random.IntN(30), Times: 1 + s.random.IntN(3)})
	store, opening, err := s.open(s.disk)
	if err != nil {
		s.disk.Heal()
		if !errors.Is(err, syscall.EIO) {
			return fmt.Errorf("open while reads fail: %w", err)
		}
		return s.start()
	}
	s.store = store
	if errors.Is(opening.Unwritable, syscall.EIO) {
		s.disk.Heal()
		return s.reopen()
	}
	at, err := s.opened(opening)
	if err != nil {
		return fmt.Errorf("while reads fail: %w", err)
	}
	s.class = opening.Class
	s.epoch = opening.Epoch
	s.number = 0
	s.model = at.model
	if err := s.compare(); err != nil && !errors.Is(err, syscall.EIO) {
		return fmt.Errorf("while reads fail: %w", err)
	}
	s.disk.Heal()
	return s.compare()
}
