package budget

import "sync"

// storeQueues holds an account's queue of read buffers for each store. Reads from a store that does not answer keep
// their buffers, so stores must not share a queue.
type storeQueues struct {
	mu     sync.Mutex // guards byName
	byName map[string]*bufferQueue
}

func (s *storeQueues) of(store string) *bufferQueue {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byName == nil {
		s.byName = make(map[string]*bufferQueue)
	}
	if s.byName[store] == nil {
		s.byName[store] = &bufferQueue{store: store}
	}
	return s.byName[store]
}

// SetStore names the store of the following reads. A change of store releases the buffer.
func (b *Buffer) SetStore(name string) {
	if b == nil || b.queue.store == name {
		return
	}
	b.Release()
	b.queue = b.account.buffers.of(name)
}
