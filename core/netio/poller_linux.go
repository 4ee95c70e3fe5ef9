//go:build linux && !ordinary

package netio

import (
	"runtime"
	"sync"
	"syscall"

	"github.com/trellismq/trellis/internal/base/descriptors"
	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/internal/base/runqueue"
)

// Bounds of a poll batch's capacity, in connections. More processors mean smaller batches.
const (
	minBatchSize = 16
	maxBatchSize = 64
)

var sharedPolling = fastpath.Enabled("shared-poller")

// poller serves connections with light traffic in the leader/followers pattern. The leader waits for all sockets and
// serves the ready ones itself, which saves waking a goroutine for each and lets their writes be merged. A new
// goroutine becomes leader when a handler detaches, or when a poll fills a whole batch.
type poller struct {
	active    *sync.WaitGroup      // counts the workers
	reserve   *descriptors.Reserve // which a socket must not enter by its duplicate
	epoll     *epoll
	batchSize int

	mu struct {
		sync.Mutex
		sockets []*rawSocket // by slot; nil for a free slot
		free    []int32
		closed  bool
	}
}

func newPoller(active *sync.WaitGroup, reserve *descriptors.Reserve) (*poller, error) {
	if !sharedPolling {
		return nil, nil
	}
	e, err := newEpoll()
	if err != nil {
		return nil, err
	}
	p := &poller{active: active, reserve: reserve, epoll: e}
	p.batchSize = min(max(2*maxBatchSize/runtime.GOMAXPROCS(0), minBatchSize), maxBatchSize)
	p.start(new(worker), true)
	return p, nil
}

// close stops polling. Interrupted sockets still finish.
func (p *poller) close() {
	if p == nil {
		return
	}
	p.mu.Lock()
	p.mu.closed = true
	p.mu.Unlock()
	p.epoll.close()
}

// add starts polling s, and reports false if the poller is closed or epoll refuses.
func (p *poller) add(s *rawSocket) bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.closed {
		return false
	}
	if len(p.mu.free) == 0 {
		p.mu.free = append(p.mu.free, int32(len(p.mu.sockets)))
		p.mu.sockets = append(p.mu.sockets, nil)
	}
	last := len(p.mu.free) - 1
	slot := p.mu.free[last]
	if !p.epoll.add(s.fd, slot) {
		return false
	}
	s.slot = slot
	p.mu.free, p.mu.sockets[slot] = p.mu.free[:last], s
	s.pollState.Store(pollIdle) // a worker that already has its event is waiting for the lock
	return true
}

// remove stops polling s, which the caller is serving.
func (p *poller) remove(s *rawSocket) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s.pollState.Store(notPolled)
	p.mu.sockets[s.slot] = nil
	p.mu.free = append(p.mu.free, s.slot)
	if !p.mu.closed {
		p.epoll.remove(s.fd)
	}
}

// replace polls s, which the caller is serving, by another descriptor, and reports whether that succeeded.
func (p *poller) replace(s *rawSocket, fd int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.closed || !p.epoll.add(fd, s.slot) {
		return false
	}
	p.epoll.remove(s.fd)
	return true
}

// worker is a goroutine that serves poll batches.
type worker struct {
	batch   PollBatch
	poller  *poller
	leader  bool // it polls for the next batch
	events  [maxBatchSize]syscall.EpollEvent
	sockets [maxBatchSize]*rawSocket // by event
	next    int                      // index of the next socket to serve
	duty    runqueue.Duty
}

// start runs w, which first serves the batch it has.
func (p *poller) start(w *worker, leader bool) {
	w.poller, w.leader, w.batch.handOff = p, leader, w.handOff
	w.duty = runqueue.Duty{Resume: w.run, Shared: true}
	p.active.Add(1)
	go w.run()
}

// run serves batches until the worker is no longer needed, or until another goroutine has taken it over.
func (w *worker) run() {
	for {
		if detached := w.serveBatch(); detached != nil {
			w.poller.active.Done() // the connection is counted by itself
			detached.run()
			return
		}
		if t := w.batch.takeTurn(); t != nil && !t.Run(w.duty) {
			return
		}
		if !w.leader || !w.poll() {
			w.poller.active.Done()
			return
		}
		if w.batch.size == w.poller.batchSize { // more sockets may be ready
			w.leader = false
			w.poller.start(new(worker), true)
		}
	}
}

// poll waits for the next batch, and reports false when the poller is closed.
func (w *worker) poll() bool {
	p := w.poller
	n, busy := p.epoll.wait(w.events[:p.batchSize])
	if n == 0 {
		return false
	}
	w.next = 0
	w.batch.size = n
	w.batch.workDeadline = 0
	w.batch.busy = busy
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range w.batch.size {
		w.sockets[i] = p.mu.sockets[w.events[i].Fd] // nil or another socket, if the slot was freed meanwhile
	}
	return true
}

// serveBatch serves the batch. It returns the socket whose handler detached, if any.
func (w *worker) serveBatch() (detached *rawSocket) {
	for detached == nil && w.next < w.batch.size {
		s, events := w.sockets[w.next], w.events[w.next].Events
		w.sockets[w.next] = nil
		w.next++
		if s != nil && s.servePolled(&w.batch, events&^syscall.EPOLLIN != 0) {
			detached = s
		}
	}
	w.batch.Deferred.Flush()
	return detached
}

// handOff moves the rest of the batch, and the leadership, to a new worker.
func (w *worker) handOff() {
	w.batch.Deferred.Flush()
	w.batch.takeTurn().End()
	rest := new(worker)
	rest.batch.workDeadline = w.batch.workDeadline
	rest.batch.busy = w.batch.busy
	rest.batch.size = copy(rest.sockets[:], w.sockets[w.next:w.batch.size])
	copy(rest.events[:], w.events[w.next:w.batch.size])
	w.batch.size = w.next
	if w.leader || rest.batch.size > 0 {
		w.poller.start(rest, w.leader)
	}
	w.leader = false
}
