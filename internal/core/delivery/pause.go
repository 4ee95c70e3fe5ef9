package delivery

import (
	"bytes"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/subject"
)

// A route or gateway carries the messages of many clients, and must not wait for a stream's inbox. Instead its server
// is asked to pause the stream's publishers.

const (
	// A request to pause is repeated every pauseRenewal, and ends after pauseDuration.
	pauseRenewal, pauseDuration = time.Second, 3 * time.Second
	// After a pause, the bytes that clients may send double from slowStartBytes, for the time slowStart. Otherwise they
	// would empty their sockets into the inbox before the next request can arrive.
	slowStartBytes               = 256 << 10
	slowStartDoubling, slowStart = 20 * time.Millisecond, 200 * time.Millisecond
)

// Pause asks a server to pause, or to resume, its clients that publish on a subject.
type Pause struct {
	Account string `json:"account"`
	Subject string `json:"subject"`
	Resume  bool   `json:"resume,omitempty"`
	// Backlog identifies the tenant's backlog that asks, and is 0 for a stream. Each backlog's pause ends on its own,
	// and holds only clients of the account itself.
	Backlog uint64 `json:"backlog,omitempty"`
}

// pauseTable holds the requests to pause between this server and others.
type pauseTable struct {
	mu    sync.Mutex // guards the fields below, and changes of Account.paused
	send  func(server string, p Pause)
	asked map[askedPause]bool
}

type askedPause struct {
	server string
	sub    *Subscription
}

// pausedSubject is a request that this server has got. Only granted changes.
type pausedSubject struct {
	pattern string
	backlog uint64 // that has asked, or 0 for a stream
	until   time.Time
	ended   chan struct{} // closed when another request replaces it
	resumed time.Time     // zero unless it is a request to resume
	granted atomic.Int64  // bytes since then
}

// SetPauseSender sets the function that passes a request to [Dispatcher.ApplyPause] on the server with an ID.
func (d *Dispatcher) SetPauseSender(send func(server string, p Pause)) {
	d.pauses.mu.Lock()
	defer d.pauses.mu.Unlock()
	d.pauses.send = send
}

// noteDelivery is called for each destination that has got messages, at the end of a batch.
func (s *Source) noteDelivery(to *destination) {
	t := to.sub.target
	switch {
	case s.peer != nil && t.bundles != nil:
		if s.leaf == nil && t.out.Saturated() && to.sub.takesBundles() {
			s.dispatcher.askToPause(s.peer.peer.ID, to)
		}
	case s.kind == KindClient && t.peer != nil && to.sub.account.paused.Load() != nil:
		name := bytes.TrimSuffix(to.prefix, []byte(" "))
		name = name[bytes.LastIndexByte(name, ' ')+1:]
		if to.sub.account.pauseOf(subject.View(name), s.account) != nil {
			s.output.pausedOn, s.output.pausedIn = string(name), to.sub.account
		}
	}
}

// askToPause has a server pause until its turn in the stream's inbox has come.
func (d *Dispatcher) askToPause(server string, to *destination) {
	key := askedPause{server, to.sub}
	if to.shadow != nil {
		key.sub = to.shadow
	}
	t := &d.pauses
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.send == nil || t.asked[key] {
		return
	}
	if t.asked == nil {
		t.asked = make(map[askedPause]bool)
	}
	t.asked[key] = true
	go d.holdPause(key, to.sub.target)
}

func (d *Dispatcher) holdPause(key askedPause, stream *Target) {
	defer func() {
		d.pauses.mu.Lock()
		defer d.pauses.mu.Unlock()
		delete(d.pauses.asked, key)
	}()
	if stream.out.Stuck() {
		awaitFor(d.config.Clock, pauseRenewal, nil, d.ctx.Done()) // so that not every batch starts a goroutine
		return
	}
	room := make(chan struct{})
	go func() {
		defer close(room)
		stream.out.AwaitRoom(peerWaiter{d})
	}()
	d.pauseUntil(key.server, Pause{Account: key.sub.account.name, Subject: key.sub.subject}, room)
}

// pauseUntil keeps the publishers on a server paused until room is closed.
func (d *Dispatcher) pauseUntil(server string, p Pause, room <-chan struct{}) {
	d.pauses.mu.Lock()
	send := d.pauses.send
	d.pauses.mu.Unlock()
	if send == nil {
		<-room
		return
	}
	for !p.Resume {
		send(server, p)
		p.Resume = awaitFor(d.config.Clock, pauseRenewal, room, nil)
	}
	send(server, p)
}

// peerWaiter is the clients of another server as an [outbox.Waiter].
type peerWaiter struct{ d *Dispatcher }

func (w peerWaiter) Done() <-chan struct{} { return w.d.ctx.Done() }

func (w peerWaiter) Wait(progress, resized <-chan struct{}) bool {
	return w.d.awaitProgress(progress, resized, w.Done())
}

// ApplyPause obeys the request of another server.
func (d *Dispatcher) ApplyPause(p Pause) {
	a, now := d.ActiveAccount(p.Account), d.config.Clock.Now()
	if a == nil || d.limits.Load().NoStall {
		return
	}
	next := &pausedSubject{
		pattern: p.Subject, backlog: p.Backlog, until: now.Add(pauseDuration), ended: make(chan struct{}),
	}
	if p.Resume {
		next.resumed, next.until = now, now.Add(slowStart)
	}
	d.updatePauses(a, next)
}

// updatePauses removes the requests of an account that have expired, and adds one unless it is nil.
func (d *Dispatcher) updatePauses(a *Account, added *pausedSubject) {
	now := d.config.Clock.Now()
	d.pauses.mu.Lock()
	defer d.pauses.mu.Unlock()
	var next []*pausedSubject
	if added != nil {
		next = append(next, added)
	}
	if old := a.paused.Load(); old != nil {
		for _, earlier := range *old {
			replaced := added != nil && earlier.pattern == added.pattern && earlier.backlog == added.backlog
			if !replaced && earlier.until.After(now) {
				next = append(next, earlier)
			} else {
				defer close(earlier.ended) // once its waiters can find the replacement
			}
		}
	}
	if len(next) == 0 {
		a.paused.Store(nil)
	} else {
		a.paused.Store(&next)
	}
}

// pauseOf returns a request that covers a subject for the clients of an account, or nil. A pause takes precedence over
// a resumption. It may have expired.
func (a *Account) pauseOf(name string, clients *Account) *pausedSubject {
	all := a.paused.Load()
	if all == nil {
		return nil
	}
	var resumption *pausedSubject
	for _, p := range *all {
		applies := p.backlog == 0 || clients == a
		switch {
		case !applies || !subject.Matches(p.pattern, name):
		case p.resumed.IsZero():
			return p
		case resumption == nil:
			resumption = p
		}
	}
	return resumption
}

// awaitResumption holds a client after a batch of some bytes, while one of its subjects is paused.
func (s *Source) awaitResumption(bytes int64) {
	name, d := s.output.pausedOn, s.dispatcher
	a := s.output.pausedIn
	s.output.pausedOn, s.output.pausedIn = "", nil
	for p := a.pauseOf(name, s.account); p != nil && s.canWait(); p = a.pauseOf(name, s.account) {
		now := d.config.Clock.Now()
		if !p.until.After(now) {
			d.updatePauses(a, nil)
			continue
		}
		left := p.nextBatchAt(bytes).Sub(now)
		if left <= 0 {
			return
		}
		s.output.stalls.Add(1)
		d.stalls.Add(1)
		if !awaitFor(d.config.Clock, left, p.ended, (*inboxWaiter)(&s.output).Done()) {
			return
		}
	}
}

// nextBatchAt returns when a client may send another batch of this size.
func (p *pausedSubject) nextBatchAt(bytes int64) time.Time {
	if p.resumed.IsZero() {
		return p.until
	}
	doublings := math.Log2(1 + float64(p.granted.Add(bytes))/slowStartBytes)
	return p.resumed.Add(min(time.Duration(doublings*float64(slowStartDoubling)), slowStart))
}
