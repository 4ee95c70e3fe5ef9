package logging

import (
	"sync"
	"time"
)

const (
	// queueLimit bounds what waits to be written, in bytes.
	queueLimit = 8 << 20
	// maxSpare is how large a batch may be that is used again.
	maxSpare = 1 << 20
	// overhead is what an entry takes besides its text.
	overhead = 64
	// roomPatience is how long a caller waits for room for a line. Whoever waits
	// in vain is the last one until something is written again.
	roomPatience = 100 * time.Millisecond
	// writePatience is how long the caller waits for a line to be written that
	// people look for.
	writePatience = 100 * time.Millisecond
)

// entry is one line on its way to the destination.
type entry struct {
	level level
	at    time.Time
	text  []byte // may hold any bytes; written only through appendEscaped
}

// batch is what was logged while the writer was busy.
type batch struct {
	// turn is what the writer does before it writes the entries; nil for nothing.
	turn    func()
	entries []entry // whose text lies in text
	ends    []int   // of the entries' texts
	text    []byte
	lost    int           // lines for which there was no room, before the entries
	written chan struct{} // closed when the writer is done with the batch
}

func newBatch() *batch { return &batch{written: make(chan struct{})} }

func (b *batch) empty() bool { return b.turn == nil && len(b.entries) == 0 && b.lost == 0 }

func (b *batch) add(of level, at time.Time, text []byte) {
	b.text = append(b.text, text...)
	b.entries = append(b.entries, entry{level: of, at: at})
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

// queue is what lies between the callers and the writer. Callers put lines; the
// writer alone takes them, a batch at a time.
type queue struct {
	filled chan struct{} // has an element when there may be something to take
	urgent chan struct{} // has an element when there may be a turn to take, or the end
	// writeTimeout is how long a caller waits for its line to be written. Tests raise it.
	writeTimeout time.Duration

	mu      sync.Mutex    // guards all below
	batches []*batch      // oldest first; callers add to the last
	size    int           // of the entries in batches
	lost    int           // since the last batch was taken
	taken   chan struct{} // closed when there is room again
	spare   *batch        // to be used again
	// stuck is set while the destination takes nothing. Nobody waits for it then.
	stuck  bool
	closed bool
}

func newQueue() *queue {
	return &queue{
		filled:       make(chan struct{}, 1),
		urgent:       make(chan struct{}, 1),
		batches:      []*batch{newBatch()},
		taken:        make(chan struct{}),
		writeTimeout: writePatience,
	}
}

// put queues a line. It waits a little for room, and then loses the line; and it
// waits a little until a line above debugging is written.
func (q *queue) put(of level, at time.Time, text []byte) {
	q.mu.Lock()
	if q.closed {
		q.mu.Unlock()
		return
	}
	if of != levelFatal && !q.awaitRoom(len(text)+overhead) {
		q.lost++
		q.mu.Unlock()
		return
	}
	b := q.batches[len(q.batches)-1]
	b.add(of, at, text)
	q.size += len(text) + overhead
	waits := of >= levelInfo && !q.stuck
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
	timeout := time.NewTimer(roomPatience)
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

// await waits a little until a batch is written.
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

// do has the writer run turn between the lines before and those after it, and
// waits a little until it has. While the destination is stuck, the turn comes
// before lines that wait.
func (q *queue) do(turn func()) {
	q.mu.Lock()
	b := newBatch()
	b.turn = turn
	written := b.written
	q.batches = append(q.batches, b)
	q.mu.Unlock()
	poke(q.filled)
	poke(q.urgent)
	q.await(written)
}

// close ends the queue: what is put afterwards is ignored.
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

// takeTurn returns the oldest turn that waits, or nil. Its batch stays.
func (q *queue) takeTurn() func() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, b := range q.batches {
		if turn := b.turn; turn != nil {
			b.turn = nil
			return turn
		}
	}
	return nil
}

// setStuck says that the destination takes nothing, so that nobody waits for it.
func (q *queue) setStuck() {
	q.mu.Lock()
	q.stuck = true
	q.mu.Unlock()
}

// release gives a batch back that was written, or given up.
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
