package budget

import (
	"container/list"
	"errors"
	"sync"
)

// maxBuffered is the number of bytes in an account's read buffers for one store above which further reads wait. A
// small server lowers it like the size of a cache.
const maxBuffered = 32 << 20

// ErrBuffersFull is the result of a read that has to wait for the wake-up of its [Buffer].
var ErrBuffersFull = errors.New("the account's read buffers are in use")

// bufferQueue grants an account's read buffers in the order in which they were asked for.
type bufferQueue struct {
	store   string
	mu      sync.Mutex // guards the fields below, and the state of the account's buffers
	bytes   int64
	waiting list.List // of *Buffer
}

// Buffer is one reader's right to hold stored messages in memory until it has sent them. The bound does not depend on
// the account's memory limit, so that deliveries go on when the budget is used up.
//
// A Buffer belongs to one goroutine at a time, and can be used again after Release. A nil Buffer is always granted.
type Buffer struct {
	account *Account
	queue   *bufferQueue
	wake    func()
	wanted  int64
	bytes   int64 // granted
	place   *list.Element
}

// NewBuffer returns a buffer that holds nothing, for reads of up to size bytes. wake is called when its wait is over.
// It runs with a lock of the account held, so it must neither block nor use the budget.
func (a *Account) NewBuffer(size int64, wake func()) *Buffer {
	if a == nil {
		return nil
	}
	return &Buffer{account: a, queue: a.buffers.of(""), wake: wake, wanted: size}
}

// Acquire takes the memory for a read, or joins the queue and returns [ErrBuffersFull]. After the wake-up the owner
// must call Acquire or Release.
func (b *Buffer) Acquire() error {
	if b == nil {
		return nil
	}
	q := b.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case b.bytes > 0:
		return nil
	case q.waiting.Len() == 0 && b.hasRoomLocked():
		b.resizeLocked(b.wanted)
		return nil
	case b.place == nil:
		b.place = q.waiting.PushBack(b)
	}
	return ErrBuffersFull
}

// Resize records how much memory the read has really taken.
func (b *Buffer) Resize(bytes int64) {
	if b == nil {
		return
	}
	q := b.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if b.place != nil {
		q.waiting.Remove(b.place)
		b.place = nil
	}
	b.resizeLocked(bytes)
	for q.waiting.Len() > 0 && b.hasRoomLocked() {
		next := q.waiting.Remove(q.waiting.Front()).(*Buffer)
		next.place = nil
		next.resizeLocked(next.wanted)
		next.wake()
	}
}

// Release returns the memory, or leaves the queue.
func (b *Buffer) Release() { b.Resize(0) }

func (b *Buffer) hasRoomLocked() bool {
	return b.queue.bytes < b.account.server.CacheLimit(maxBuffered)
}

func (b *Buffer) resizeLocked(bytes int64) {
	b.queue.bytes += bytes - b.bytes
	b.bytes = bytes
}
