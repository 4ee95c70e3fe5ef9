package delivery

import (
	"time"

	"github.com/trellismq/trellis/core/netio/outbox"
)

// A client waits for room in a service's inbox, so its socket is not read meanwhile. For other servers, see pause.go.

// maxInboxWait ends a wait for an inbox that takes nothing. Its service may be waiting for the publisher.
const maxInboxWait = 30 * time.Second

// maxLendingTargets is the most targets of a batch whose goroutine runs services in its turn. The responses of many
// services share writes better if those run side by side.
const maxLendingTargets = 8

// sendToService passes bufs to the inbox of a service.
func (o *output) sendToService(st *staged, bufs [][]byte, n outbox.Traffic) {
	t := st.target
	refusable := func() bool { return t.service.AllRequests(bufs) }
	pinned := t.IsStream() && o.batch.generation.ingest != 0
	if pinned {
		t.pins.add(o.batch.generation, n.Messages)
	}
	var result outbox.Result
	offer := outbox.Offer{Buffer: st.buf}
	if !pinned && len(o.touched) <= maxLendingTargets { // ingest transforms may take long
		offer.Lender = o.from.link
	}
	switch {
	case o.from.isPeer():
		if o.from.isLeaf() && o.from.leaf.Pauser != nil { // with compression, its socket may hold any amount
			t.out.AwaitMargin(o)
		}
		result = t.out.SendFromPeer(bufs, n, &st.load, &offer, refusable)
	case o.from.canWait():
		result = t.out.SendWaiting(bufs, n, &st.load, &offer, o, (*inboxWaiter)(o), refusable)
	default:
		result = t.out.Send(bufs, n, nil)
	}
	if offer.Taken {
		st.buf = nil
	}
	if pinned && result != outbox.Sent {
		t.pins.remove(o.batch.generation.ingest, n.Messages)
	}
	if result == outbox.Refused || result == outbox.Dropped && t.IsStream() {
		t.service.Refuse(bufs)
	}
}

// WaitLikeClient makes the sources of a service wait for congested receivers. It must precede the first message.
func (t *Target) WaitLikeClient() { t.waitsLikeClient = true }

// minRouteWait is the smallest write, in bytes, that waits for a route. Smaller ones do not come from a flood.
const minRouteWait = maxStagedPerTarget / 2

// sendToRoute waits only for the server's memory budget. At its own limit, a route is a slow consumer like any other.
// A hub is often slower than a flood, so that is also waited for at the limit of its connection.
func (o *output) sendToRoute(st *staged, bufs [][]byte, n outbox.Traffic) outbox.Result {
	t := st.target
	refusable := func() bool { return t.kind == KindRouter }
	return t.out.SendWaiting(bufs, n, &st.load, nil, o, (*inboxWaiter)(o), refusable)
}

// inboxWaiter is the output of a client as an [outbox.Waiter].
type inboxWaiter output

// Done is called before each wait, so it also leaves the goroutine of a poller, and writes what it has deferred.
func (w *inboxWaiter) Done() <-chan struct{} {
	w.from.beginWait()
	w.deferred.Flush()
	return w.from.sender.Done()
}

func (w *inboxWaiter) Wait(progress, resized <-chan struct{}) bool {
	d := w.from.dispatcher
	w.stalls.Add(1)
	d.stalls.Add(1)
	return d.awaitProgress(progress, resized, w.Done())
}

// awaitProgress reports whether progress or resized is closed within maxInboxWait, and before done is.
func (d *Dispatcher) awaitProgress(progress, resized, done <-chan struct{}) bool {
	timeout, release := d.config.Clock.After(maxInboxWait)
	defer release()
	select {
	case <-progress:
		return true
	case <-resized:
		return true
	case <-timeout:
	case <-done:
	}
	return false
}
