package wait

import (
	"context"
	"sync"
)

// Mutex serializes operations that wait for a peer, a disk or a timer. Unlike with a sync.Mutex, a waiter can give up,
// and does not stop virtual time. The zero value is unlocked.
type Mutex struct {
	once sync.Once
	held chan struct{}
}

func (m *Mutex) slot() chan struct{} {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	return m.held
}

// Lock waits for the operations that came earlier.
func (m *Mutex) Lock() { m.slot() <- struct{}{} }

// LockContext is Lock, but reports false if ctx ends first.
func (m *Mutex) LockContext(ctx context.Context) bool {
	select {
	case m.slot() <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// Unlock lets the next operation begin.
func (m *Mutex) Unlock() {
	select {
	case <-m.held:
	default:
		panic("wait: unlock of an unlocked Mutex")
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
