package state

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
)

// A crowd of devices leaves or connects at one moment. If it sent all its requests at once, they would time out in
// JetStream's queue, and leave sessions half removed. So they wait here, where their timeouts have not begun. Work that
// no client waits for gets only a part of the calls, so a CONNECT never waits behind all of it.

const (
	// An account has up to maxCalls blocking API requests open at a time, and down to minCalls while they are slow.
	minCalls, maxCalls = 8, 128
	// maxSteps is how many sessions of an account are in each of the stepLimits at a time.
	maxSteps = 64
	// maxServerCleanUps limits the removals and expiries of all accounts. One account cannot use it up.
	maxServerCleanUps = 256
)

// stepLimits has a limit for each step at the end of sessions, so that none waits for a less urgent one.
type stepLimits struct {
	announcements semaphore // wills and disconnect events
	removals      semaphore
	expiries      semaphore // and delayed wills
	// awaited takes an announcement or a removal out of its queue if a CONNECT waits for it. A whole crowd may return.
	awaited semaphore

	awaitedSteps atomic.Uint64 // that have begun
	// announcementIsLate lets all announcements begin. Subscribers must not wait for one timeout after the other.
	announcementIsLate broadcast
}

func (l *stepLimits) init() {
	l.announcements = make(semaphore, maxSteps)
	l.removals = make(semaphore, maxSteps)
	l.expiries = make(semaphore, maxSteps)
	l.awaited = make(semaphore, maxSteps)
}

// broadcast wakes all who wait for it, each time that it is sent. The zero value is ready.
type broadcast struct {
	mu   sync.Mutex
	sent chan struct{}
}

// next returns a channel that the next send closes.
func (b *broadcast) next() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.sent == nil {
		b.sent = make(chan struct{})
	}
	return b.sent
}

func (b *broadcast) send() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.sent != nil {
		close(b.sent)
		b.sent = nil
	}
}

// callQueue passes an account's blocking API requests to JetStream in order, a limited number at a time.
type callQueue struct {
	open     semaphore
	answered atomic.Uint64 // calls with a response
	delayed  atomic.Uint64 // calls that have waited for others
	// outage is sent when a call has failed after a timeout in which none was answered. It ends all
	// waits, so that a crowd learns of that as soon as a single client does.
	outage broadcast

	mu       sync.Mutex
	withheld int // places in open that no call has
}

// release ends a call. JetStream still executes a request that has timed out, so with a fixed limit its queue would
// grow until all requests time out, and never recover. A slow call therefore takes its place out of use, and a quick
// one brings one back.
func (q *callQueue) release(wasSlow bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case wasSlow && q.withheld < maxCalls-minCalls:
		q.withheld++
	case !wasSlow && q.withheld > 0:
		q.withheld--
		q.open.release()
		q.open.release()
	default:
		q.open.release()
	}
}

// callInTurn makes a call when the account's queue has room for it.
func (a *account) callInTurn(call func() ([]byte, error)) ([]byte, error) {
	q, m := &a.calls, a.manager
	isFree := q.open.tryAcquire()
	if !isFree {
		select {
		case q.open <- struct{}{}:
			q.delayed.Add(1)
		case <-q.outage.next():
			return nil, errTimeout
		case <-m.ctx.Done():
			return nil, errShutdown
		}
	}

	answered, began := q.answered.Load(), m.now()
	response, err := call()
	switch {
	case !errors.Is(err, errTimeout) && !temporary(err):
		q.answered.Add(1)
	case q.answered.Load() == answered:
		q.outage.send()
	}
	q.release(m.now().Sub(began) >= a.requester.timeout()/2)
	return response, err
}

// awaitFinished waits until a closed session has stored its state, and reports whether it has. A period in which a
// queue has advanced does not count, because the session may be in that queue.
func (a *account) awaitFinished(s *Session) bool {
	advances := func() uint64 { return a.calls.delayed.Load() + a.steps.awaitedSteps.Load() }
	for {
		before := advances()
		if a.manager.wait(s.finished, 2*a.requester.timeout()) {
			return true
		}
		if advances() == before {
			return false
		}
	}
}

// markAwaited notes that another connection waits for the end of this one.
func (s *Session) markAwaited() { s.awaiting.Do(func() { close(s.awaited) }) }

// announce runs a step with which a closed session tells others of its end, and which needs JetStream.
func (s *Session) announce(step func()) {
	a, m := s.account, s.account.manager
	isLate := a.steps.announcementIsLate.next()
	select {
	case a.steps.announcements <- struct{}{}:
		defer a.steps.announcements.release()
	case <-s.awaited:
		select {
		case a.steps.awaited <- struct{}{}:
			a.steps.awaitedSteps.Add(1)
			defer a.steps.awaited.release()
		case <-isLate:
		case <-m.serving.Done():
		}
	case <-isLate:
	case <-m.serving.Done():
	}
	began := m.now()
	step()
	if m.now().Sub(began) >= a.requester.timeout() {
		a.steps.announcementIsLate.send()
	}
}

// beginCleanUp waits for a place in one of the account's limits, and then in that of the server. Once awaited, which
// may be nil, is closed, it waits only for a place among the awaited steps. The caller must call end unless it fails.
func (a *account) beginCleanUp(limit semaphore, awaited <-chan struct{}) (end func(), _ error) {
	var held []semaphore
	end = func() {
		for _, s := range held {
			s.release()
		}
	}
	for needed := []semaphore{limit, a.manager.cleanUps}; len(needed) > 0; {
		select {
		case needed[0] <- struct{}{}:
			held = append(held, needed[0])
			needed = needed[1:]
		case <-awaited:
			awaited = nil
			needed = []semaphore{a.steps.awaited}
		case <-a.manager.ctx.Done():
			end()
			return nil, errShutdown
		}
	}
	if slices.Contains(held, a.steps.awaited) {
		a.steps.awaitedSteps.Add(1)
	}
	return end, nil
}
