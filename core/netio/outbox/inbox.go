package outbox

import (
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/budget"
)

const (
	smallWrite = 2 << 10 // bytes
	// overdraft is how many bytes above MaxPending an inbox takes from other servers until their publishers pause.
	overdraft = 32 << 20
)

// Waiter is a sender that can wait for room in an inbox.
type Waiter interface {
	// Done is closed when the sender is gone.
	Done() <-chan struct{}
	// Wait waits for either channel to close, and reports whether one did so in time.
	Wait(progress, resized <-chan struct{}) bool
}

// inboxState is what an outbox with Limits.Refuse or Limits.Pool has in addition.
type inboxState struct {
	share   budget.Share
	turn    chan struct{} // held by the first of the waiting senders; the others queue for it
	waiters atomic.Int32
	pace    pace
	turns   turnState

	// Outbox.mu guards these.
	progress chan struct{} // non-nil while a sender waits; closed when bytes are written
	slack    int64         // unused bytes of the buffers that were taken from senders; see Offer
	stuck    bool          // nothing was written in a whole wait, so senders do not wait until something is
}

// TakesWaiters reports whether the outbox is an inbox, or counts in a pool like one.
func (o *Outbox) TakesWaiters() bool { return o.inbox != nil }

// Saturated reports whether an inbox needs back-pressure on its senders. It takes no lock while the inbox is short.
func (o *Outbox) Saturated() bool {
	in := o.inbox
	switch {
	case o.gated.Load():
		return true
	case in == nil:
		return false
	case in.waiters.Load() > 0:
		return true
	case !in.share.Exceeds(inboxLevel, 0):
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.hasRoomLocked(writeKind{})
}

// SendWaiting is Send for an inbox. It waits in turn for room, for as long as the receiver makes progress. If refusable
// returns true and the inbox is not paced, the output is refused at MaxPending instead, and only waits for the pool.
func (o *Outbox) SendWaiting(
	bufs [][]byte, n Traffic, load *SenderLoad, offer *Offer, p Producer, w Waiter, refusable func() bool,
) Result {
	o.mu.Lock()
	if o.mu.pending > pauseMark && !o.mu.closing {
		o.throttleLocked(p, bufs, n)
	}
	size := int64(Size(bufs))
	o.addLoadLocked(load, size)
	if load.Heavy() {
		o.awaitPaceLocked(w)
	}
	kind := writeKind{small: size <= smallWrite}
	level, mark := o.waitLimitsLocked(kind)
	queued := o.inbox.waiters.Load() > 0 && !kind.small
	if !queued && o.mu.pending+size <= mark && !o.inbox.share.Exceeds(level, 0) {
		return o.sendAndUnlock(bufs, n, offer, 0)
	}
	kind.refusable = refusable()
	admitted := !queued && o.hasRoomLocked(kind)
	if !admitted {
		admitted = o.awaitRoomLocked(kind, w)
	}
	switch {
	case !admitted && o.overflowsLocked():
		o.mu.Unlock()
		return Refused
	case !admitted || o.refusesLocked(kind):
		return o.sendAndUnlock(bufs, n, offer, 0)
	}
	return o.sendAndUnlock(bufs, n, offer, size)
}

// SendFromPeer is Send for an inbox, from a server that must not be held up. The output may exceed MaxPending, unless
// refusable returns true and the inbox has not been paced lately. Some of the server's publishers cannot be paused, so
// the pool binds it only once the inbox is stuck.
func (o *Outbox) SendFromPeer(bufs [][]byte, n Traffic, load *SenderLoad, offer *Offer, refusable func() bool) Result {
	o.mu.Lock()
	if o.inbox.stuck && o.overflowsLocked() {
		o.mu.Unlock()
		return Refused
	}
	size := int64(Size(bufs))
	o.addLoadLocked(load, size)
	if o.mu.pending+size > o.limits.MaxPending && (o.wasPacedLocked() || !refusable()) {
		return o.sendAndUnlock(bufs, n, offer, overdraft)
	}
	return o.sendAndUnlock(bufs, n, offer, 0)
}

// AwaitMargin holds a server whose publishers are paused, but whose earlier messages would use up the memory. It does
// so only while the inbox makes progress, because that server closes a connection that takes nothing.
func (o *Outbox) AwaitMargin(p Producer) {
	for o.inbox.share.Overflows(inFlightLevel) && o.makesProgress() {
		p.Hold(nil)
	}
}

func (o *Outbox) makesProgress() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.mu.closing && o.clock.Now().Sub(o.mu.lastWrite) < 2*maxSilence
}

// AwaitRoom waits like a heavy sender of a large write to an inbox, and reports whether there is room.
func (o *Outbox) AwaitRoom(w Waiter) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.awaitPaceLocked(w)
	return o.awaitRoomLocked(writeKind{}, w)
}

func (o *Outbox) hasRoomLocked(kind writeKind) bool {
	level, mark := o.waitLimitsLocked(kind)
	withinLimits := o.mu.pending <= mark && !o.inbox.share.Exceeds(level, 0)
	return o.mu.pending == 0 || withinLimits
}

// awaitRoomLocked reports whether the queue has room for a write. It releases the lock while it waits.
func (o *Outbox) awaitRoomLocked(kind writeKind, w Waiter) bool {
	in := o.inbox
	if in.stuck || o.mu.closing {
		return false
	}
	in.waiters.Add(1)
	defer in.waiters.Add(-1)
	o.mu.Unlock()
	select {
	case in.turn <- struct{}{}:
		defer func() { <-in.turn }()
	case <-w.Done():
		o.mu.Lock()
		return false
	}
	o.mu.Lock()
	for {
		resized := in.share.Pool.Resized() // before the check, so that no change is missed
		if o.hasRoomLocked(kind) {
			return true
		}
		if in.stuck || o.mu.closing {
			return false
		}
		progress := make(chan struct{})
		in.progress = progress
		o.mu.Unlock()
		inTime := w.Wait(progress, resized)
		o.mu.Lock()
		if !inTime {
			in.stuck = in.progress == progress && !isClosed(w.Done())
			return false
		}
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// overflowsLocked reports whether an inbox is so far above its share that it refuses senders who should have waited.
func (o *Outbox) overflowsLocked() bool {
	return o.limits.Refuse && !o.mu.closing && o.mu.pending > 0 && o.inbox.share.Overflows(refusalLevel)
}

// shrunkLocked follows a decrease of the pending bytes, or the end of the outbox.
func (o *Outbox) shrunkLocked() {
	o.updateShareLocked()
	in := o.inbox
	if in == nil {
		return
	}
	in.stuck = false
	o.releasePacedLocked()
	in.wakeLocked()
}

// wakeLocked has the waiting sender check for room.
func (in *inboxState) wakeLocked() {
	if in.progress != nil {
		close(in.progress)
		in.progress = nil
	}
}

// Stuck reports whether an inbox has taken nothing since a sender gave up waiting.
func (o *Outbox) Stuck() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.inbox.stuck
}
