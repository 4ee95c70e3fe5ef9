package intake

import (
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

const (
	// WindowBytes is how many bytes a stream may have submitted to the engine and not yet committed.
	WindowBytes = 8 << 20
	// MessageOverhead estimates the bytes of memory that an uncommitted message takes besides its parts.
	MessageOverhead = 256
	// poolLevel is how much the windows may hold together, in percent of their pool. While a store syncs one group of
	// batches, it collects the next.
	poolLevel = 200
)

// Window applies backpressure: it blocks the writers of a stream while WindowBytes, or its share of a pool, are in
// flight. Publishers then wait for the inbox. It is safe for concurrent use.
type Window struct {
	mu        sync.Mutex
	released  sync.Cond // broadcast when batches commit
	bytes     int       // in flight
	sizes     []int     // of the batches in flight, oldest first
	committed uint64    // batches so far
	lastPlain uint64    // the number of the latest batch with a plain publish, counting from 1
	closed    bool
	exclusive bool         // Exclusively is running
	share     budget.Share // follows bytes
	waiters   atomic.Int32 // calls of Acquire that wait for room
	onWait    func()
}

// NewWindow returns an empty window. onWait is called, with the window locked, when a writer begins to wait. Both
// arguments may be nil.
func NewWindow(pool *budget.Pool, onWait func()) *Window {
	w := &Window{share: budget.Share{Pool: pool}, onWait: onWait}
	w.released.L = &w.mu
	return w
}

// Size returns the bytes that a batch occupies in a window.
func Size(b *engine.Batch) int {
	size := 0
	for i := range b.Messages {
		m := &b.Messages[i]
		size += len(m.Subject) + len(m.Header) + len(m.Body) + len(m.Reply) + MessageOverhead
	}
	return size
}

// Acquire waits for room and counts the batch as in flight. An empty window takes a batch of any size. It returns
// false after Close; the batch must then not be submitted.
func (w *Window) Acquire(b *engine.Batch) bool { return w.acquire(b, (*Window).admitsLocked) }

// AcquireExclusive is Acquire for the work of Exclusively.
func (w *Window) AcquireExclusive(b *engine.Batch) bool { return w.acquire(b, (*Window).fitsLocked) }

// Exclusively runs work once the batches in flight are released, and makes Acquire wait until it has returned. Its
// calls must not overlap.
func (w *Window) Exclusively(work func()) {
	w.setExclusive(true)
	defer w.setExclusive(false)
	w.Wait()
	work()
}

func (w *Window) setExclusive(exclusive bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.exclusive = exclusive
	w.released.Broadcast()
}

func (w *Window) acquire(b *engine.Batch, hasRoom func(w *Window, size int) bool) bool {
	size, hasPlain := Size(b), containsPlain(b)
	w.mu.Lock()
	defer w.mu.Unlock()
	if !hasRoom(w, size) {
		w.awaitRoomLocked(size, hasRoom)
	}
	if w.closed {
		return false
	}
	w.bytes += size
	w.share.Set(int64(w.bytes))
	w.sizes = append(w.sizes, size)
	if hasPlain {
		w.lastPlain = w.committed + uint64(len(w.sizes))
	}
	return true
}

func containsPlain(b *engine.Batch) bool {
	for i := range b.Messages {
		if m := &b.Messages[i]; len(m.Reply) == 0 && m.Tag == nil {
			return true
		}
	}
	return false
}

// HoldsPlain reports whether a plain publish is in flight. Its publisher would not learn of a failure.
func (w *Window) HoldsPlain() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lastPlain > w.committed
}

func (w *Window) awaitRoomLocked(size int, hasRoom func(w *Window, size int) bool) {
	if w.onWait != nil {
		w.onWait()
	}
	w.waiters.Add(1)
	defer w.waiters.Add(-1)
	for !w.closed && !hasRoom(w, size) {
		w.released.Wait()
	}
}

// Full reports whether a writer is waiting for room.
func (w *Window) Full() bool { return w.waiters.Load() > 0 }

// Close makes Acquire fail. The batches in flight are still released.
func (w *Window) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	w.released.Broadcast()
}

// Closed reports whether Close was called.
func (w *Window) Closed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.closed
}

// Batches returns how many batches have been acquired so far, and how many of those released.
func (w *Window) Batches() (acquired, released uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.committed + uint64(len(w.sizes)), w.committed
}

// Fits reports whether Acquire would take a batch of this size without waiting.
func (w *Window) Fits(size int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.admitsLocked(size)
}

func (w *Window) admitsLocked(size int) bool { return !w.exclusive && w.fitsLocked(size) }

func (w *Window) fitsLocked(size int) bool {
	return w.bytes == 0 || w.bytes+size <= WindowBytes && !w.share.Exceeds(poolLevel, int64(size))
}

// Release frees the room of the n oldest batches.
func (w *Window) Release(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, size := range w.sizes[:n] {
		w.bytes -= size
	}
	w.share.Set(int64(w.bytes))
	w.sizes = append(w.sizes[:0], w.sizes[n:]...)
	w.committed += uint64(n)
	w.released.Broadcast()
}

// Wait blocks until the batches that are in flight now are released. Later batches do not prolong the wait.
func (w *Window) Wait() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for target := w.committed + uint64(len(w.sizes)); w.committed < target; {
		w.released.Wait()
	}
}
