package outbox

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
)

// Messages that wait for a working store are stored no sooner for being in memory. A long queue only takes the
// processors from other streams, and lets acknowledgements time out. So such an inbox is paced: it stays short, and its
// heavy senders wait. Only the receiver knows that it waits for a store, and that the store works.

const (
	// paceMark is the queue size in bytes above which the heavy senders to a paced inbox wait.
	paceMark = 4 << 20
	// An inbox stays paced for some time after its store has made progress, so a disk that pauses holds the senders for
	// so long. It is twice as long as they have been slowed down, which is short for a burst and long for an upload.
	minPaceTime, maxPaceTime = 250 * time.Millisecond, 2 * time.Second
)

// pace is the state of an inbox's pacing. Outbox.mu guards it, but on may be read without.
type pace struct {
	on      atomic.Bool
	since   time.Time // when it began with a short queue
	until   time.Time
	timer   clock.Timer
	waiters []paceWaiter // ordered by position
}

type paceWaiter struct {
	position int64 // of Outbox.mu.written, at which it goes on
	reached  chan struct{}
}

// SenderLoad estimates how much one sender has in an inbox. It belongs to that sender.
type SenderLoad struct {
	first int64 // the position in the inbox at which the first write that counts ends
	bytes int64
}

// Heavy reports whether the sender has so much in the inbox that pacing applies to it.
func (l *SenderLoad) Heavy() bool { return l.bytes > pauseMark }

// addLoadLocked counts a write that is about to be queued.
func (o *Outbox) addLoadLocked(l *SenderLoad, size int64) {
	if o.mu.written >= l.first {
		*l = SenderLoad{first: o.mu.written + o.mu.pending + size}
		return
	}
	l.bytes += size
}

// NoteProgress tells an inbox that the store behind it has taken messages. If more are waiting, the inbox is paced.
func (o *Outbox) NoteProgress() {
	if o.inbox.share.Bytes() > pauseMark {
		o.extendPace(maxPaceTime)
	}
}

// ExpectProgress tells an inbox that its receiver begins to wait for the store.
func (o *Outbox) ExpectProgress() { o.extendPace(minPaceTime) }

// extendPace paces the inbox from now on, for at most limit.
func (o *Outbox) extendPace(limit time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p, now := &o.inbox.pace, o.clock.Now()
	if p.since.IsZero() || !p.on.Load() && o.mu.pending <= paceMark {
		p.since = now
	}
	d := min(max(2*now.Sub(p.since), minPaceTime), limit)
	if o.mu.closing || now.Add(d).Before(p.until) {
		return
	}
	p.until = now.Add(d)
	if !p.on.Load() {
		p.on.Store(true)
		o.clock.Arm(&p.timer, d, o.endPace)
	}
}

// endPace runs on the timer wheel. It releases the senders unless there has been progress.
func (o *Outbox) endPace(now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p := &o.inbox.pace
	if left := p.until.Sub(now); left > 0 {
		o.clock.Arm(&p.timer, left, o.endPace)
		return
	}
	p.on.Store(false)
	o.releasePacedLocked()
	o.inbox.wakeLocked()
}

// wasPacedLocked reports whether the inbox is paced, or lately was. It may drain while its senders are paused.
func (o *Outbox) wasPacedLocked() bool { return o.clock.Now().Sub(o.inbox.pace.until) < maxPaceTime }

// Overpaced reports whether heavy senders have to wait for a paced inbox. It takes no lock.
func (o *Outbox) Overpaced() bool {
	return o.inbox != nil && o.inbox.pace.on.Load() && o.inbox.share.Bytes() > paceMark
}

// awaitPaceLocked waits, with the lock released, until only paceMark is left of the bytes that are queued now. Later
// writes of other senders do not prolong the wait.
func (o *Outbox) awaitPaceLocked(w Waiter) {
	if !o.Overpaced() || o.mu.closing {
		return
	}
	p, reached := &o.inbox.pace, make(chan struct{})
	p.waiters = append(p.waiters, paceWaiter{o.mu.written + o.mu.pending - paceMark, reached})
	o.mu.Unlock()
	w.Wait(reached, nil)
	o.mu.Lock()
}

// releasePacedLocked wakes the senders whose wait is over.
func (o *Outbox) releasePacedLocked() {
	p, released := &o.inbox.pace, 0
	all := o.mu.closing || !p.on.Load()
	for _, w := range p.waiters {
		if !all && w.position > o.mu.written {
			break
		}
		close(w.reached)
		released++
	}
	p.waiters = slices.Delete(p.waiters, 0, released)
}
