package logging

import (
	"sync"
	"time"
)

const (
	// queueLimit bounds the queued lines, in bytes.
	queueLimit = 8 << 20
	// maxSpare is the capacity of the largest batch that is reused.
	maxSpare = 1 << 20
	// overhead is the size of an entry without its text.
	overhead = 64
	// roomTimeout is how long a caller waits for room in the queue. After one timeout, no caller waits until a write
	// succeeds.
	roomTimeout = 100 * time.Millisecond
	// defaultWriteTimeout is how long a caller waits for a line above debug level to be written.
	defaultWriteTimeout = 100 * time.Millisecond
)

// entry is one line on its way to the destination.
type entry struct {
	level level
	at    time.Time
	text  []byte // may hold any bytes; written only through appendEscaped
}

// batch holds the lines that were logged while the writer was busy.
type batch struct {
	// task runs in the writer before the entries are written. It may be nil.
	task    func()
	entries []entry // their texts are stored in text
	ends    []int   // of the entries' texts
	text    []byte
	lost    int           // lines dropped before these entries
	written chan struct{} // closed when the writer is done with the batch
}

func newBatch() *batch { return &batch{written: make(chan struct{})} }

func (b *batch) empty() bool { return b.task == nil && len(b.entries) == 0 && b.lost == 0 }

func (b *batch) add(severity level, at time.Time, text []byte) {
	b.text = append(b.text, text...)
	b.entries = append(b.entries, entry{level: severity, at: at})
	b.ends = append(b.ends, len(b.text))
}

// all calls do for each entry, oldest first.
func (b *batch) all(do func(entry)) {
	start := 0
	for i, e := range b.entries {
		e.text = b.text[start:b.ends[i]]
		start = b.ends[i]
		do(e)
	}
}

// queue passes lines from callers to the writer, which takes one batch at a time.
type queue struct {
	filled chan struct{} // signaled when there may be a batch
	urgent chan struct{} // signaled when there may be a task, and on close
	// writeTimeout is how long a caller waits for its line to be written. Tests raise it.
	writeTimeout time.Duration

	mu      sync.Mutex    // guards all below
	batches []*batch      // oldest first; callers add to the last
	size    int           // of the entries in batches
	lost    int           // since the last batch was taken
	taken   chan struct{} // closed when there is room again
	spare   *batch        // for reuse
	// stuck is set while the destination is blocked or failing. Callers do not wait then.
	stuck  bool
	closed bool
}

func newQueue() *queue {
	return &queue{
		filled:       make(chan struct{}, 1),
		urgent:       make(chan struct{}, 1),
		batches:      []*batch{newBatch()},
		taken:        make(chan struct{}),
		writeTimeout: defaultWriteTimeout,
	}
}

// put queues a line, or drops it if there is still no room after a short wait. For a line above debug level, it also
// waits briefly for the write.
func (q *queue) put(severity level, at time.Time, text []byte) {
	q.mu.Lock()
	if q.closed {
		q.mu.Unlock()
		return
	}
	if severity != levelFatal && !q.awaitRoom(len(text)+overhead) {
		q.lost++
		q.mu.Unlock()
		return
	}
	b := q.batches[len(q.batches)-1]
	b.add(severity, at, text)
	q.size += len(text) + overhead
	waits := severity >= levelInfo && !q.stuck
	first, written := len(b.entries) == 1, b.written
	q.mu.Unlock()
	if first {
		poke(q.filled)
	}
	if waits {
		q.await(written)
	}
}

// awaitRoom reports whether a line of n bytes may be queued. q.mu is held, but
// not while waiting.
func (q *queue) awaitRoom(n int) bool {
	fits := func() bool { return q.size == 0 || q.size+n <= queueLimit }
	if fits() || q.stuck {
		return fits()
	}
	timeout := time.NewTimer(roomTimeout)
	defer timeout.Stop()
	for !fits() && !q.stuck {
		taken := q.taken
		q.mu.Unlock()
		select {
		case <-taken:
			q.mu.Lock()
		case <-timeout.C:
			q.mu.Lock()
			q.stuck = !fits()
		}
	}
	return fits()
}

// await waits up to writeTimeout for a batch to be written.
func (q *queue) await(written <-chan struct{}) {
	timeout := time.NewTimer(q.writeTimeout)
	defer timeout.Stop()
	select {
	case <-written:
	case <-timeout.C:
		q.mu.Lock()
		q.stuck = true
		q.mu.Unlock()
	}
}

// do runs task in the writer, in order with the lines, and waits briefly for it. While the destination is stuck, the
// task runs ahead of queued lines.
func (q *queue) do(task func()) {
	q.mu.Lock()
	b := newBatch()
	b.task = task
	written := b.written
	q.batches = append(q.batches, b)
	q.mu.Unlock()
	poke(q.filled)
	poke(q.urgent)
	q.await(written)
}

// close closes the queue. Later lines are ignored.
func (q *queue) close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	poke(q.filled)
	poke(q.urgent)
}

func (q *queue) isClosed() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.closed
}

// take returns the oldest batch, or nil when there is nothing to write.
func (q *queue) take() *batch {
	q.mu.Lock()
	defer q.mu.Unlock()
	b := q.batches[0]
	b.lost, q.lost = b.lost+q.lost, 0
	if b.empty() && len(q.batches) == 1 {
		return nil
	}
	q.batches = q.batches[1:]
	if len(q.batches) == 0 {
		next := q.spare
		if next == nil {
			next = newBatch()
		}
		q.batches, q.spare = append(q.batches, next), nil
	}
	return b
}

// takeTask removes and returns the oldest queued task, or nil. Its batch stays queued.
func (q *queue) takeTask() func() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, b := range q.batches {
		if task := b.task; task != nil {
			b.task = nil
			return task
		}
	}
	return nil
}

// setStuck marks the destination as stuck, so that callers do not wait for it.
func (q *queue) setStuck() {
	q.mu.Lock()
	q.stuck = true
	q.mu.Unlock()
}

// release frees a batch that was written or abandoned.
func (q *queue) release(b *batch) {
	close(b.written)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.size -= len(b.text) + overhead*len(b.entries)
	q.stuck = false
	close(q.taken)
	q.taken = make(chan struct{})
	if cap(b.text) <= maxSpare {
		*b = batch{entries: b.entries[:0], ends: b.ends[:0], text: b.text[:0], written: make(chan struct{})}
		q.spare = b
	}
}

func poke(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
