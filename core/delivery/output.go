package delivery

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/delivery/internal/pacing"
	"github.com/trellismq/trellis/core/delivery/pause"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/internal/base/fastpath"
)

const (
	// maxDeferredSize is the largest output, in bytes, that may wait to share a write with other sources.
	maxDeferredSize = 2 << 10
	// maxPolledWrites is the number of targets above which a batch is too slow for the poller's goroutine.
	maxPolledWrites = 32

	// A call of Service.Try is slow if the batch has taken longer than slowTry by its end. It adds slowTryPenalty to
	// a score that each quick call lowers by one. At maxSlowScore the connection leaves the poller.
	slowTry        = 500 * time.Microsecond
	slowTryPenalty = 4
	maxSlowScore   = 32
)

var writeCoalescing = fastpath.Enabled("write-coalescing")

// output stages the bytes that one source sends in a batch, and writes them once per target.
type output struct {
	from   *profile
	batch  *sourceBatch
	egress *egress

	own      staged // for the source's own target
	byTarget map[*Target]*staged
	touched  []*staged       // those with output in this batch
	counted  []*destination  // those with a pending count
	pinned   []*Subscription // the queue members with output in this batch
	size     int             // bytes staged for all targets
	run      fanoutRun
	crowds   crowdOutput

	deferred outbox.Deferred
	// borrowedBatch is set while a service replies inline; small writes wait until that batch ends.
	borrowedBatch *netio.PollBatch

	stalls    atomic.Int64
	pacing    pacing.Pacer
	slowScore int
	paused    *pause.Path // of messages in this batch, if another server has asked for a pause

	crossAccount bool           // some target may be in another account
	sent         outbox.Traffic // not yet added to the account

	renamed destination // scratch for a message with a StoredSubject
	prefix  []byte      // backs renamed.prefix
	view    *Message    // scratch for framers; nil until needed
}

// stagedFor returns the staging area for t.
func (o *output) stagedFor(t *Target) *staged {
	if t == o.from.own {
		return &o.own
	}
	if st := o.byTarget[t]; st != nil {
		return st
	}
	if o.byTarget == nil {
		o.byTarget = make(map[*Target]*staged)
	}
	st := &staged{target: t}
	o.byTarget[t] = st
	return st
}

// flushCounts stages the current run, and adds the pending counts to their subscriptions.
func (o *output) flushCounts() {
	o.endRun()
	for _, d := range o.counted {
		d.flushCount()
		o.noteDelivery(d)
	}
	o.counted = emptied(o.counted)
}

// flush writes everything and resets the per-batch state.
func (o *output) flush() {
	o.flushCounts()
	o.writeAll()
	o.unpinAll()
	o.size = 0
	o.pacing.EndFlush()
}

// recordStaged adds all staged output to the statistics. It precedes the writes, so that a client which has received
// its output finds it counted.
func (o *output) recordStaged() {
	for _, st := range o.touched {
		if st.size > 0 {
			o.recordSent(st.target, st.traffic)
		}
	}
	if o.sent.Messages > 0 {
		o.from.account.AddSent(o.sent.Messages, o.sent.Bytes)
		o.sent = outbox.Traffic{}
	}
}

// writeAll sends all staged output and frees its buffers. The system call is most of a small message's cost, so small
// output is deferred until other sources have had the chance to add theirs.
func (o *output) writeAll() {
	o.recordStaged()
	if len(o.touched) > maxPolledWrites {
		o.from.link.Detach()
	}
	if o.from.kind == KindService && len(o.touched) >= minParallelWrites && parallelWrites {
		o.writeParallel()
	}
	for _, st := range o.touched {
		isSmall := st.size > 0 && st.size <= maxDeferredSize
		if isSmall && st.target.service == nil && !o.from.link.Alone() && writeCoalescing {
			o.deferWrite(st)
		}
		o.writeRecorded(st)
		st.release()
	}
	o.touched = emptied(o.touched)
	if len(o.deferred) > 0 {
		o.flushDeferred()
	}
}

// flushDeferred writes the deferred output once other sources have had the chance to add theirs.
func (o *output) flushDeferred() {
	if t := o.from.link.Borrowed(); t != nil {
		writes := o.deferred
		o.deferred = nil
		t.AtEnd(writes.Flush)
		return
	}
	runtime.Gosched()
	o.deferred.Flush()
}

// writeStaged sends all staged output in the middle of a batch.
func (o *output) writeStaged() {
	for _, st := range o.touched {
		o.write(st)
	}
	o.size = 0
}

// write records and sends the output for one target.
func (o *output) write(st *staged) {
	if st.size > 0 {
		o.recordSent(st.target, st.traffic)
		o.writeRecorded(st)
	}
}

// writeRecorded sends output that is already in the statistics.
func (o *output) writeRecorded(st *staged) {
	if st.size > 0 {
		o.send(st, st.gather(), st.traffic)
		st.reset()
	}
}

// deferWrite moves the output to the target's queue, if its outbox expects to merge it with other output.
func (o *output) deferWrite(st *staged) {
	list := &o.deferred
	if o.borrowedBatch != nil {
		list = &o.borrowedBatch.Deferred
	} else if batch := o.from.link.PollBatch(); batch != nil {
		list = &batch.Deferred
	}
	isBorrowed := o.borrowedBatch != nil || o.from.link.Borrowed() != nil
	if st.target.out.Defer(st.gather(), st.traffic, list, isBorrowed) {
		st.reset()
	}
}

// send passes bufs to the target of st. The caller has recorded them.
func (o *output) send(st *staged, bufs [][]byte, n outbox.Traffic) {
	t := st.target
	if t.service != nil && o.from.kind == KindClient && n.Messages == 1 && o.callService(t, bufs[0]) {
		t.out.Count(n)
		clear(bufs)
		return
	}
	result := outbox.Sent
	switch {
	case t.service != nil:
		o.sendToService(st, bufs, n)
	case t.out.TakesWaiters() && o.from.canWait() && outbox.Size(bufs) >= minRouteWait:
		result = o.sendToRoute(st, bufs, n)
	case o.from.canStall() && t != o.from.own && !o.from.dispatcher.limits.Load().NoStall:
		result = t.out.Send(bufs, n, o)
	default:
		result = t.out.Send(bufs, n, nil)
	}
	t.noteResult(result, n)
	if o.pacing.Called() && t.service == nil && t.out.Behind() { // a client waits for room in a service's inbox anyway
		o.pacing.NoteLateWrite()
	}
	clear(bufs)
}

// noteResult counts the messages that a closed connection to another server has not taken.
func (t *Target) noteResult(result outbox.Result, n outbox.Traffic) {
	if result == outbox.Dropped && t.peer != nil {
		t.peer.Dropped(n.Messages)
	}
}

// callService lets a service handle a single frame on this goroutine, and reports whether it did.
func (o *output) callService(t *Target, frame []byte) bool {
	link := o.from.link
	shared := link.PollBatch() // with other connections, which must not be kept waiting
	if link.Alone() {
		shared = nil
	}
	handled := t.service.Try(frame, shared)
	if handled {
		o.scoreTry()
	}
	return handled
}

// scoreTry detaches a polled connection whose inline requests keep being slow, as with a store on a slow disk.
func (o *output) scoreTry() {
	switch {
	case o.from.link.PollBatch() == nil:
		return
	case o.from.dispatcher.config.Clock.Now().UnixNano()-o.from.link.BatchTime > int64(slowTry):
		o.slowScore += slowTryPenalty
	case o.slowScore > 0:
		o.slowScore--
	}
	if o.slowScore >= maxSlowScore {
		o.slowScore = 0
		o.from.link.Detach()
	}
}

// recordSent updates the statistics for messages sent to t.
func (o *output) recordSent(t *Target, n outbox.Traffic) {
	if n.Messages == 0 {
		return
	}
	t.lastDelivery.Store(o.from.link.BatchTime)
	if t.service != nil {
		return // accounts count only the traffic of connections
	}
	if link := t.leafLink(); link != nil {
		link.Account.peerTraffic[KindLeaf].sent.Add(n)
		link.Account.AddSent(n.Messages, n.Bytes)
		return
	}
	if t.peer != nil {
		o.from.account.peerTraffic[t.kind].sent.Add(n)
	}
	if o.crossAccount && t.subscriber != nil {
		if a := t.subscriber.Account(); a != o.from.account.Account {
			a.AddSent(n.Messages, n.Bytes)
			return
		}
	}
	o.sent.Add(n)
}

// emptied returns s with no elements and no references left behind.
func emptied[T any](s []T) []T {
	clear(s)
	return s[:0]
}

// clearScratch drops the copies of messages, with which an idle source would keep a whole read buffer alive.
func (o *output) clearScratch() {
	if o.view != nil {
		*o.view = Message{}
	}
	o.renamed.name = nil
	o.crowds.messages = 0
}

// refersToClosed reports whether a target of the staging areas has been closed.
func (o *output) refersToClosed() bool {
	for t := range o.byTarget {
		if t.closed.Load() {
			return true
		}
	}
	return false
}

func (o *output) dropCaches() {
	o.byTarget = nil
	o.view = nil
	o.renamed = destination{}
	o.crowds = crowdOutput{}
}
