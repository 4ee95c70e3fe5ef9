package wait

import (
	"context"
	"sync"
	"sync/atomic"
)

// Mutex serializes operations that wait for a peer, a disk or a timer. Unlike with a sync.Mutex, a waiter can give up,
// and does not stop virtual time. The zero value is unlocked.
type Mutex struct {
	users atomic.Int32 // the holder and the waiters
	once  sync.Once
	turn  chan struct{} // passes the lock to a waiter; made at the first contention
}

func (m *Mutex) turns() chan struct{} {
	m.once.Do(func() { m.turn = make(chan struct{}, 1) })
	return m.turn
}

// Lock waits for the operations that came earlier.
func (m *Mutex) Lock() {
	users := m.users.Add(1)
	if users > 1 {
		<-m.turns()
	}
}

// TryLock takes the lock if it is free, and reports whether it was.
func (m *Mutex) TryLock() bool { return m.users.CompareAndSwap(0, 1) }

// LockContext is Lock, but reports false if ctx ends while it waits.
func (m *Mutex) LockContext(ctx context.Context) bool {
	users := m.users.Add(1)
	if users == 1 {
		return true
	}
	select {
	case <-m.turns():
		return true
	case <-ctx.Done():
		go func() { // it is counted, so its turn will come
			<-m.turns()
			m.Unlock()
		}()
		return false
	}
}

// Unlock lets the next operation begin.
func (m *Mutex) Unlock() {
	waiters := m.users.Add(-1)
	if waiters < 0 {
		panic("wait: unlock of an unlocked Mutex")
	}
	if waiters > 0 {
		m.turns() <- struct{}{}
	}
}

// RWMutex is to sync.RWMutex what [Mutex] is to sync.Mutex, but its waiters cannot give up.
type RWMutex struct {
	writer  Mutex
	readers sync.WaitGroup
}

// Lock waits for the readers and writers that came earlier.
func (m *RWMutex) Lock() {
	m.writer.Lock()
	m.readers.Wait()
}

// Unlock undoes Lock.
func (m *RWMutex) Unlock() { m.writer.Unlock() }

// RLock waits for the writers that came earlier.
func (m *RWMutex) RLock() {
	m.writer.Lock()
	defer m.writer.Unlock()
	m.readers.Add(1)
}

// RUnlock undoes RLock.
func (m *RWMutex) RUnlock() { m.readers.Done() }
