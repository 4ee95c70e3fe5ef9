package delivery

import (
	"bytes"
	"cmp"

	"github.com/trellismq/trellis/core/delivery/pause"
	"github.com/trellismq/trellis/core/subject"
)

// A connection to another server carries the messages of many clients, and must not wait for a stream's inbox. Instead
// that server is asked to pause the stream's publishers; see package pause, and pause_leaf.go for leaf nodes.

// Pauses sends a server's requests to pause publishers, and obeys those of others. It is safe for concurrent use.
type Pauses struct {
	dispatcher *Dispatcher
	asker      pause.Asker
}

// Pauses returns the server's pauses.
func (d *Dispatcher) Pauses() *Pauses { return &d.pauses }

// askedPause identifies a request to a server of the cluster, or to a leaf node.
type askedPause struct {
	server  string
	leaf    *LeafLink
	account *Account
	subject string
}

// SetSender sets the function that passes a request to [Pauses.Apply] on the server with an ID.
func (ps *Pauses) SetSender(send func(server string, r pause.Request)) {
	ps.asker.SetSender(send)
}

// noteDelivery is called for each destination that has got messages, at the end of a batch.
func (o *output) noteDelivery(to *destination) {
	t := to.sub.target
	switch {
	case o.from.isPeer() && t.bundles != nil:
		outruns := to.staged.load.Heavy() && t.out.Overpaced()
		if (outruns || t.out.Saturated()) && to.sub.takesBundles() {
			o.from.dispatcher.pauses.ask(o.from, to)
		}
	case t.peer != nil && to.sub.account.paused.Any():
		name := bytes.TrimSuffix(to.prefix, []byte(" "))
		name = name[bytes.LastIndexByte(name, ' ')+1:]
		a := to.sub.account
		path := pause.Path{
			Table: &a.paused, Subject: subject.View(name), Via: t.leafLink(), OwnClients: a == o.from.account,
		}
		p := path.Find()
		if p == nil {
			return
		}
		path.Subject = string(name)
		if o.from.isLeaf() {
			o.from.dispatcher.pauses.relay(o.from.leaf, a, path, p)
		} else if o.from.canWait() {
			o.paused = new(path)
			if t.out.TakesWaiters() { // what it holds arrives in spite of the next pause, so it is kept short too
				t.out.NoteProgress()
			}
		}
	}
}

// ask has the peer of a source pause until its turn in the stream's inbox has come.
func (ps *Pauses) ask(from *profile, to *destination) {
	if from.isLeaf() && from.leaf.Pauser == nil || !from.isLeaf() && !ps.asker.HasSender() {
		return
	}
	sub, stream := cmp.Or(to.shadow, to.sub), to.sub.target
	key := askedPause{server: from.peer.peer.ID, leaf: from.leaf, account: sub.account, subject: sub.subject}
	ps.asker.StartOnce(key, func() { ps.keepPaused(key, stream) })
}

func (ps *Pauses) keepPaused(key askedPause, stream *Target) {
	d := ps.dispatcher
	if stream.out.Stuck() {
		d.config.Clock.Await(pause.Renewal, nil, d.ctx.Done()) // so that not every batch starts a goroutine
		return
	}
	room := make(chan struct{})
	go func() {
		defer close(room)
		stream.out.AwaitRoom(peerWaiter{d})
	}()
	if key.leaf != nil {
		ps.pauseLeafUntil(key, room)
	} else {
		ps.asker.PauseUntil(key.server, pause.Request{Account: key.account.name, Subject: key.subject}, room)
	}
}

// peerWaiter is the clients of another server as an [outbox.Waiter].
type peerWaiter struct{ d *Dispatcher }

func (w peerWaiter) Done() <-chan struct{} { return w.d.ctx.Done() }

func (w peerWaiter) Wait(progress, resized <-chan struct{}) bool {
	return w.d.awaitProgress(progress, resized, w.Done())
}

// Apply obeys the request of another server.
func (ps *Pauses) Apply(r pause.Request) { ps.apply(r, nil) }

func (ps *Pauses) apply(r pause.Request, hub any) {
	d := ps.dispatcher
	if a := d.ActiveAccount(r.Account); a != nil && !d.limits.Load().NoStall {
		a.paused.Apply(r, hub, d.config.Clock.Now())
	}
}

// awaitResumption holds a client after a batch of some bytes, while one of its subjects is paused.
func (o *output) awaitResumption(bytes int64) {
	path, d := o.paused, o.from.dispatcher
	o.paused = nil
	for o.from.canWait() {
		left, replaced := path.Delay(bytes, d.config.Clock.Now())
		if left <= 0 {
			return
		}
		o.stalls.Add(1)
		d.stalls.Add(1)
		if !d.config.Clock.Await(left, replaced, (*inboxWaiter)(o).Done()) {
			return
		}
	}
}
