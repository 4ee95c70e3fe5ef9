package replica_test

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// slowStores makes durable batches take virtual time. The delay is above the driver, because that holds mutexes while
// it syncs, and virtual time stands still while a goroutine waits for a mutex.
type slowStores struct {
	engine.Stores
	server *server
}

func (s slowStores) Open(ctx context.Context, name string) (engine.Session, error) {
	session, err := s.Stores.Open(ctx, name)
	session.Store = &slowSession{Store: session.Store, server: s.server}
	return session, err
}

type slowSession struct {
	storage.Store
	server *server

	mu    sync.Mutex
	queue []slowBatch
	idle  chan struct{} // closed when the queue has run empty; nil while it is
}

type slowBatch struct {
	*storage.Batch
	done func(error)
}

func (s *slowSession) Submit(batch *storage.Batch, done func(error)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	batch.Lend = nil
	if s.queue = append(s.queue, slowBatch{batch, done}); s.idle == nil {
		s.idle = make(chan struct{})
		go s.run()
	}
	return nil
}

func (s *slowSession) run() {
	for {
		s.mu.Lock()
		group := s.queue
		if s.queue = nil; len(group) == 0 {
			close(s.idle)
			s.idle = nil
			s.mu.Unlock()
			return
		}
		s.mu.Unlock()
		if slices.ContainsFunc(group, func(b slowBatch) bool { return b.Durability == storage.Durable }) {
			time.Sleep(200*time.Microsecond + s.server.cluster.upTo(2*time.Millisecond))
			for s.server.alive.Load() && s.server.stalled.Load() {
				time.Sleep(100 * time.Millisecond)
			}
		}
		var pending sync.WaitGroup
		for _, b := range group {
			pending.Add(1)
			if err := s.Store.Submit(b.Batch, func(err error) { b.done(err); pending.Done() }); err != nil {
				pending.Done()
				pending.Wait()
				b.done(err)
			}
		}
		pending.Wait()
	}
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
