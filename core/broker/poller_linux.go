//go:build linux && !ordinary

package broker

import (
	"runtime"
	"sync"
	"syscall"
)

// poller serves the connections that bring little at a time. One goroutine, the
// leader, waits for all of them, and gives each that has something its turn. That
// costs less than a goroutine for each: nobody has to be woken, and what many have for
// one receiver is written at once (docs/rationale.md, delivery path).
//
// Nobody waits for a turn that takes long. A connection that brings much leaves the
// poller for a goroutine of its own; one that has to wait for something keeps the
// leader, and another goroutine takes the lead. So does another when there is more to
// do than a round has room for.
type poller struct {
	serving *sync.WaitGroup // the leaders, among others
	epoll   *epoll          // takes members while mu.closed is false
	room    int             // of a round

	mu struct {
		sync.Mutex
		members []*rawTCP // by the numbers in their events; nil where one is free
		free    []int32
		closed  bool
	}
}

// A round has room for roundLeast to roundMost connections: the fewer, the more processors there are for other rounds.
const (
	roundLeast = 16
	roundMost  = 64
)

// newPoller starts a poller. It ends with close.
func newPoller(serving *sync.WaitGroup) (*poller, error) {
	e, err := newEpoll()
	if err != nil {
		return nil, err
	}
	p := &poller{serving: serving, epoll: e}
	p.room = min(max(2*roundMost/runtime.GOMAXPROCS(0), roundLeast), roundMost)
	p.follow(new(leader), true)
	return p, nil
}

// close ends the leader. Members are served no more, but for their end.
func (p *poller) close() {
	if p == nil {
		return
	}
	p.mu.Lock()
	p.mu.closed = true
	p.mu.Unlock()
	p.epoll.close()
}

// add makes t a member, unless there is no room or the poller is closed.
func (p *poller) add(t *rawTCP) bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.closed {
		return false
	}
	if len(p.mu.free) == 0 {
		p.mu.free = append(p.mu.free, int32(len(p.mu.members)))
		p.mu.members = append(p.mu.members, nil)
	}
	last := len(p.mu.free) - 1
	number := p.mu.free[last]
	if !p.epoll.add(t.fd, number) {
		return false
	}
	t.number = number
	p.mu.free, p.mu.members[number] = p.mu.free[:last], t
	t.turns.Store(noTurn) // from here on it may have one: whoever has its event waits for the lock
	return true
}

// remove ends the membership of t, whose turn it is.
func (p *poller) remove(t *rawTCP) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t.turns.Store(notMember)
	p.mu.members[t.number] = nil
	p.mu.free = append(p.mu.free, t.number)
	if !p.mu.closed {
		p.epoll.remove(t.fd)
	}
}

// exchange has t, whose turn it is, be a member by another descriptor, and reports whether it is.
func (p *poller) exchange(t *rawTCP, fd int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.closed || !p.epoll.add(fd, t.number) {
		return false
	}
	p.epoll.remove(t.fd)
	return true
}

// leader is a goroutine that serves members.
type leader struct {
	round
	poller  *poller
	leads   bool // it is the one that waits for members
	events  [roundMost]syscall.EpollEvent
	members [roundMost]*rawTCP // whose events these are
	next    int                // of the round's members
}

// follow has l serve its round on a goroutine of its own, and take the lead, if it
// is to.
func (p *poller) follow(l *leader, leads bool) {
	l.poller, l.leads, l.part = p, leads, l.handOver
	p.serving.Add(1)
	go func() {
		defer p.serving.Done()
		l.lead()
	}()
}

// lead serves one round after the other until somebody else does, or the poller is
// closed.
func (l *leader) lead() {
	for {
		if t := l.serve(); t != nil {
			t.run()
			return
		}
		if !l.leads || !l.await() {
			return
		}
		if l.size == l.poller.room { // there may be more
			l.leads = false
			l.poller.follow(new(leader), true)
		}
	}
}

// await waits for the next round. It reports false when the poller is closed.
func (l *leader) await() bool {
	p := l.poller
	if l.next, l.size = 0, p.epoll.wait(l.events[:p.room]); l.size == 0 {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range l.size {
		l.members[i] = p.mu.members[l.events[i].Fd] // nil, or another, if it has left since
	}
	return true
}

// serve gives the members of the round their turns. It returns one that has to be
// served on this goroutine from now on, or nil.
func (l *leader) serve() (own *rawTCP) {
	for own == nil && l.next < l.size {
		t, events := l.members[l.next], l.events[l.next].Events
		l.members[l.next] = nil
		l.next++
		if t != nil {
			own = t.takeTurn(&l.round, events&^syscall.EPOLLIN != 0)
		}
	}
	l.left.push()
	return own
}

// handOver implements round.part.
func (l *leader) handOver() {
	l.left.push()
	rest := new(leader)
	rest.size = copy(rest.members[:], l.members[l.next:l.size])
	copy(rest.events[:], l.events[l.next:l.size])
	l.size = l.next
	if l.leads || rest.size > 0 {
		l.poller.follow(rest, l.leads)
	}
	l.leads = false
}
