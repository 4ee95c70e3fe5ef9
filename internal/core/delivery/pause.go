package delivery

import (
	"bytes"
	"cmp"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/subject"
)

// A connection to another server carries the messages of many clients, and must not wait for a stream's inbox. Instead
// that server is asked to pause the stream's publishers. For leaf nodes, see pause_leaf.go.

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

// askedPause identifies a request to a server of the cluster, or to a leaf node.
type askedPause struct {
	server  string
	leaf    *LeafLink
	account *Account
	subject string
}

// pausedSubject is a request that this server has got. Only granted changes.
type pausedSubject struct {
	pattern string
	backlog uint64    // that has asked, or 0 for a stream
	hub     *LeafLink // that has asked, or nil; it pauses only the clients that publish to it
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
		outruns := to.staged.load.Heavy() && t.out.Overpaced()
		if (outruns || t.out.Saturated()) && to.sub.takesBundles() {
			s.dispatcher.askToPause(s, to)
		}
	case t.peer != nil && to.sub.account.paused.Load() != nil:
		name := bytes.TrimSuffix(to.prefix, []byte(" "))
		name = name[bytes.LastIndexByte(name, ' ')+1:]
		path := pausePath{account: to.sub.account, subject: subject.View(name), hub: t.leafLink()}
		p := path.pauseFor(s.account)
		if p == nil {
			return
		}
		path.subject = string(name)
		if s.leaf != nil {
			s.dispatcher.relayPause(s.leaf, path, p)
		} else if s.canWait() {
			s.output.paused = new(path)
			if t.out.TakesWaiters() { // what it holds arrives in spite of the next pause, so it is kept short too
				t.out.NoteProgress()
			}
		}
	}
}

// askToPause has the server behind s pause until its turn in the stream's inbox has come.
func (d *Dispatcher) askToPause(s *Source, to *destination) {
	if s.leaf != nil && s.leaf.Pauser == nil {
		return
	}
	sub, stream := cmp.Or(to.shadow, to.sub), to.sub.target
	key := askedPause{server: s.peer.peer.ID, leaf: s.leaf, account: sub.account, subject: sub.subject}
	d.pauses.startOnce(key, func() { d.holdPause(key, stream) })
}

// startOnce runs ask on a new goroutine, unless one is running for the same key.
func (t *pauseTable) startOnce(key askedPause, ask func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.send == nil && key.leaf == nil || t.asked[key] {
		return
	}
	if t.asked == nil {
		t.asked = make(map[askedPause]bool)
	}
	t.asked[key] = true
	go func() {
		ask()
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.asked, key)
	}()
}

func (d *Dispatcher) holdPause(key askedPause, stream *Target) {
	if stream.out.Stuck() {
		awaitFor(d.config.Clock, pauseRenewal, nil, d.ctx.Done()) // so that not every batch starts a goroutine
		return
	}
	room := make(chan struct{})
	go func() {
		defer close(room)
		stream.out.AwaitRoom(peerWaiter{d})
	}()
	if key.leaf != nil {
		d.pauseLeafUntil(key, room)
	} else {
		d.pauseUntil(key.server, Pause{Account: key.account.name, Subject: key.subject}, room)
	}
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
	d.renewPause(room, func(resume bool) {
		p.Resume = resume
		send(server, p)
	})
}

// renewPause sends a request to pause until room is closed, and then one to resume.
func (d *Dispatcher) renewPause(room <-chan struct{}, send func(resume bool)) {
	for resume := false; !resume; resume = awaitFor(d.config.Clock, pauseRenewal, room, nil) {
		send(false)
	}
	send(true)
}

// peerWaiter is the clients of another server as an [outbox.Waiter].
type peerWaiter struct{ d *Dispatcher }

func (w peerWaiter) Done() <-chan struct{} { return w.d.ctx.Done() }

func (w peerWaiter) Wait(progress, resized <-chan struct{}) bool {
	return w.d.awaitProgress(progress, resized, w.Done())
}

// ApplyPause obeys the request of another server.
func (d *Dispatcher) ApplyPause(p Pause) { d.applyPause(p, nil) }

func (d *Dispatcher) applyPause(p Pause, hub *LeafLink) {
	a, now := d.ActiveAccount(p.Account), d.config.Clock.Now()
	if a == nil || d.limits.Load().NoStall {
		return
	}
	next := &pausedSubject{
		pattern: p.Subject, backlog: p.Backlog, hub: hub, until: now.Add(pauseDuration), ended: make(chan struct{}),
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
			if !added.replaces(earlier) && earlier.until.After(now) {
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

// replaces reports whether two requests come from the same asker, for the same subject. p may be nil.
func (p *pausedSubject) replaces(earlier *pausedSubject) bool {
	return p != nil && p.pattern == earlier.pattern && p.backlog == earlier.backlog && p.hub == earlier.hub
}

// pausePath says where a source has sent messages.
type pausePath struct {
	account *Account // which an import may have reached
	subject string
	hub     *LeafLink // the leaf node connection that took them, or nil
}

// pauseFor returns a request that covers the path for the clients of an account, or nil. A pause takes precedence over
// a resumption. It may have expired.
func (path *pausePath) pauseFor(clients *Account) *pausedSubject {
	all := path.account.paused.Load()
	if all == nil {
		return nil
	}
	var resumption *pausedSubject
	for _, p := range *all {
		applies := (p.backlog == 0 || clients == path.account) && (p.hub == nil || p.hub == path.hub)
		switch {
		case !applies || !subject.Matches(p.pattern, path.subject):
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
	path, d := s.output.paused, s.dispatcher
	s.output.paused = nil
	for p := path.pauseFor(s.account); p != nil && s.canWait(); p = path.pauseFor(s.account) {
		now := d.config.Clock.Now()
		if !p.until.After(now) {
			d.updatePauses(path.account, nil)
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

// pauses reports whether p is a request to pause that has not expired.
func (p *pausedSubject) pauses(now time.Time) bool { return p.resumed.IsZero() && p.until.After(now) }
