package simkit

import (
	"context"
	"slices"
	"sync"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// SlowStores makes durable batches take virtual time. The delay is above the driver, because that holds mutexes while
// it syncs, and virtual time stands still while a goroutine waits for a mutex.
type SlowStores struct {
	engine.Stores
	// Delay is called before each group of batches that has a durable one.
	Delay func()
	// Inspect, if set, sees each batch when it is submitted.
	Inspect func(*storage.Batch)
}

// Open implements engine.Stores.
func (s SlowStores) Open(ctx context.Context, name string) (engine.Session, error) {
	session, err := s.Stores.Open(ctx, name)
	session.Store = &slowSession{Store: session.Store, stores: s}
	return session, err
}

type slowSession struct {
	storage.Store
	stores SlowStores

	mu    sync.Mutex
	queue []slowBatch
	idle  chan struct{} // closed when the queue has run empty; nil while it is
}

type slowBatch struct {
	*storage.Batch
	done func(error)
}

func (s *slowSession) Submit(batch *storage.Batch, done func(error)) error {
	if s.stores.Inspect != nil {
		s.stores.Inspect(batch)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	batch.Lend = nil
	s.queue = append(s.queue, slowBatch{batch, done})
	if s.idle == nil {
		s.idle = make(chan struct{})
		go s.run()
	}
	return nil
}

func (s *slowSession) run() {
	for group := s.take(); len(group) > 0; group = s.take() {
		if slices.ContainsFunc(group, func(b slowBatch) bool { return b.Durability == storage.Durable }) {
			s.stores.Delay()
		}
		var pending sync.WaitGroup
		for _, b := range group {
			pending.Add(1)
			err := s.Store.Submit(b.Batch, func(err error) {
				b.done(err)
				pending.Done()
			})
			if err != nil {
				pending.Done()
				pending.Wait()
				b.done(err)
			}
		}
		pending.Wait()
	}
}

// take returns the waiting batches. If there are none, run must end.
func (s *slowSession) take() []slowBatch {
	s.mu.Lock()
	defer s.mu.Unlock()
	group := s.queue
	s.queue = nil
	if len(group) == 0 {
		close(s.idle)
		s.idle = nil
	}
	return group
}

func (s *slowSession) drain() {
	s.mu.Lock()
	idle := s.idle
	s.mu.Unlock()
	if idle != nil {
		<-idle
	}
}

func (s *slowSession) Sync(ctx context.Context) error {
	s.drain()
	return s.Store.Sync(ctx)
}

func (s *slowSession) Reopen(ctx context.Context) (storage.Opening, error) {
	s.drain()
	return s.Store.Reopen(ctx)
}

func (s *slowSession) Close(ctx context.Context) (storage.State, error) {
	s.drain()
	return s.Store.Close(ctx)
}

// reopeningStore is a session whose store keeps trying to reopen by itself.
type reopeningStore interface {
	Returned() <-chan struct{}
}

// Returned lets a stopped stream resume as soon as its store is back, as it does without the delay.
func (s *slowSession) Returned() <-chan struct{} {
	if store, reopens := s.Store.(reopeningStore); reopens {
		return store.Returned()
	}
	return nil
}
