package consensus

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// slowStore makes durable batches take virtual time. The delay is above the driver, because that holds mutexes while it
// syncs, and virtual time stands still while anybody waits for a mutex.
type slowStore struct {
	storage.Store
	server        *testServer
	erasedRaftLog atomic.Bool
	busy          atomic.Bool // every other Submit finds no room
	pretend       atomic.Bool // batches are reported done, and dropped

	mu      sync.Mutex
	queue   []slowBatch
	running bool
}

type slowBatch struct {
	batch *storage.Batch
	done  func(error)
}

func (s *slowStore) Submit(batch *storage.Batch, done func(error)) error {
	if s.busy.Load() && s.server.cluster.chance.IntN(2) == 0 {
		return storage.ErrBusy
	}
	if s.pretend.Load() {
		done(nil)
		return nil
	}
	if slices.ContainsFunc(batch.Ops, func(op storage.Op) bool { return op.Erase && op.Log[15] == raftLogNumber }) {
		s.erasedRaftLog.Store(true)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queue = append(s.queue, slowBatch{batch, done}); !s.running {
		s.running = true
		go s.run()
	}
	return nil
}

func (s *slowStore) run() {
	for {
		s.mu.Lock()
		group := s.queue
		s.queue, s.running = nil, len(group) > 0
		s.mu.Unlock()
		if len(group) == 0 {
			return
		}
		if slices.ContainsFunc(group, func(b slowBatch) bool { return b.batch.Durability == storage.Durable }) {
			s.delay()
		}
		var pending sync.WaitGroup
		for _, b := range group {
			pending.Add(1)
			if err := s.Store.Submit(b.batch, func(err error) { b.done(err); pending.Done() }); err != nil {
				pending.Done()
				pending.Wait()
				b.done(err)
			}
		}
		pending.Wait()
	}
}

func (s *slowStore) delay() {
	start := time.Now()
	time.Sleep(200*time.Microsecond + s.server.cluster.upTo(2*time.Millisecond))
	for s.server.running.Load() && time.Since(start) < time.Duration(s.server.syncLag.Load()) {
		time.Sleep(20 * time.Millisecond)
	}
}
