package netio

import (
	"sync"
	"sync/atomic"
	"time"
)

// slotTimeout is how long connections wait without any slot being freed. The holders are then taken to be blocked,
// perhaps by a lock that a waiter holds, and lose their slots.
const slotTimeout = 250 * time.Millisecond

// workSlots limits how many connections do heavy work at a time. Go's scheduler gives each runnable goroutine 10 ms in
// turn, so without the limit each step of an idle client or of a heartbeat would wait for a round of all of them.
//
// It uses real time, and not the server's clock, because it shares real processors.
type workSlots struct {
	limit   int
	epoch   time.Time    // of now
	waiting atomic.Int32 // the length of all queues

	mu    sync.Mutex
	taken int
	lease uint64 // changes when the holders lose their slots
	// The queues take turns, so that one large message does not wait behind a whole crowd that has had slots before.
	queues    [workLengths][]chan uint64
	next      workLength    // the queue whose turn it is
	timer     *time.Timer   // runs revoke while connections wait
	lastGrant time.Duration // to a waiter, or when the first began to wait
}

// workLength is what is known of the length of a connection's work.
type workLength uint8

const (
	shortWork     workLength = iota // it has not used a whole time slice lately
	longWork                        // its last batch has used one
	continuedWork                   // its current batch has used one
	workLengths
)

func newWorkSlots(limit int) *workSlots { return &workSlots{limit: limit, epoch: time.Now()} }

// now reads the monotonic clock, which costs half as much as time.Now.
func (s *workSlots) now() time.Duration { return time.Since(s.epoch) }

func (s *workSlots) hasWaiters() bool { return s.waiting.Load() > 0 }

// acquire waits for a slot, and returns the argument for release.
func (s *workSlots) acquire(length workLength) (lease uint64) {
	s.mu.Lock()
	if s.taken < s.limit {
		defer s.mu.Unlock()
		s.taken++
		return s.lease
	}
	if !s.hasWaiters() {
		s.lastGrant = s.now()
		s.timer = time.AfterFunc(slotTimeout, s.revoke)
	}
	granted := make(chan uint64, 1)
	s.queues[length] = append(s.queues[length], granted)
	s.waiting.Add(1)
	s.mu.Unlock()
	wakeMonitor()
	return <-granted
}

func (s *workSlots) release(lease uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if lease == s.lease {
		s.taken--
		s.grantLocked()
	}
}

// grantLocked gives the free slots to waiters.
func (s *workSlots) grantLocked() {
	for s.taken < s.limit && s.hasWaiters() {
		queue := &s.queues[s.next]
		s.next = (s.next + 1) % workLengths
		if len(*queue) == 0 {
			continue
		}
		(*queue)[0] <- s.lease
		*queue = (*queue)[1:]
		s.taken++
		s.waiting.Add(-1)
		s.lastGrant = s.now()
		if !s.hasWaiters() {
			s.timer.Stop()
		}
	}
}

// revoke frees all slots if none has been granted for slotTimeout.
func (s *workSlots) revoke() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hasWaiters() && s.now()-s.lastGrant >= slotTimeout {
		s.lease++
		s.taken = 0
		s.grantLocked()
	}
	if s.hasWaiters() {
		s.timer.Reset(s.lastGrant + slotTimeout - s.now())
	}
}
