package delivery

import (
	"maps"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/delivery/internal/backlog"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/sublist"
)

// After each batch, a source waits until its deferred queue has delivered as many messages as the batch has left to
// slow transforms. Its publishers thus keep the pace of the transforms, and the deferred queue is usually empty between
// batches, as the handover of a stream expects. The wait is short, since the source has other work. And it is left out
// if it would hold up the very response that a transform is waiting for, or if the source is a peer whose deferred
// queue is far behind already.
//
// These times are real ones, like the timeouts of transforms.

const (
	// maxBackpressureWait limits the wait after one batch.
	maxBackpressureWait = 2 * time.Second
	// maxPeerWait is that limit for a route or gateway. The requests of the other server's transforms may be waiting
	// in the connection, and their timeout is 2 seconds by default.
	maxPeerWait = time.Second
	// maxBackpressureStall ends a wait without progress. The asked service may itself need a response through the
	// source.
	maxBackpressureStall = time.Second
	// askMemory is how long after a transform's request another server is taken to bring such responses.
	askMemory = 10 * time.Second
	// askPoll is how often a waiting source looks for such a request.
	askPoll = 5 * time.Millisecond
	// maxOvertakers is the number of slow messages in one batch that may pass a long deferred queue.
	maxOvertakers = 2
	// anyOrigin stands for all other servers.
	anyOrigin = 0
)

// applyBackpressure is the wait after a batch.
func (df *deferrer) applyBackpressure() {
	t := df.queue
	if t == nil || t.slowMessages == 0 {
		return
	}
	goal := t.deliveredBefore + t.slowMessages
	t.slowMessages = 0
	if df.from.isPeer() && t.isStillBehind() {
		// The queue pauses its publishers, and other accounts need the connection.
		return
	}
	if t.deliveredBefore == t.addedBefore {
		goal = t.added // the deferred queue has only this batch, of which the quick messages cost nothing
	}
	df.from.beginWait()
	df.awaitDelivered(goal)
	t.isBehind = t.delivered.Load() < t.added
}

func (t *deferredQueue) isStillBehind() bool { return t.isBehind && t.delivered.Load() < t.added }

// addWhenRoom queues an entry in the source's deferred queue.
func (df *deferrer) addWhenRoom(e *backlog.Entry, from backlog.Publishers) {
	t := df.queue
	tryAdd := func() bool {
		if df.mayBringResponses() {
			return t.queue.AddBeyondBound(e, from) == nil
		}
		return t.queue.Add(e, from) == nil
	}
	if tryAdd() {
		return
	}
	df.beginDeferredWait()
	t.isAwaited.Store(true)
	defer t.isAwaited.Store(false)
	poll := time.NewTicker(askPoll)
	defer poll.Stop()
	for !tryAdd() {
		t.awaitProgress(poll)
	}
}

func (t *deferredQueue) awaitProgress(poll *time.Ticker) (progressed bool) {
	select {
	case <-t.progressed:
		return true
	case <-poll.C:
		return false
	}
}

// mayOvertake reports whether the source itself waits for a slow message, because the deferred queue is behind with
// messages for others. A single get or request then need not wait for another client's burst.
func (df *deferrer) mayOvertake() bool {
	t := df.queue
	return t != nil && t.isStillBehind() && df.overtakers < maxOvertakers && !df.mayBringResponses()
}

// awaitDeferred keeps a message that cannot be deferred from overtaking those that have, unless they take long.
func (df *deferrer) awaitDeferred(e *matchEntry) {
	if df.queue.leadsToAny(e) {
		df.beginDeferredWait()
		df.awaitDelivered(df.queue.added)
	}
}

func (df *deferrer) beginDeferredWait() {
	df.output.endRun()
	df.output.writeStaged()
	df.from.beginWait()
}

// awaitDelivered waits until the deferred queue has delivered so many messages in all, within the limits of a wait.
func (df *deferrer) awaitDelivered(goal int64) {
	t, began := df.queue, time.Now()
	limit := maxBackpressureWait
	if df.from.isPeer() {
		limit = maxPeerWait
	}
	poll := time.NewTicker(askPoll)
	defer poll.Stop()
	progressedAt := began
	for t.delivered.Load() < goal && !df.mayBringResponses() {
		if time.Since(began) >= limit || time.Since(progressedAt) >= maxBackpressureStall {
			return
		}
		if t.awaitProgress(poll) {
			progressedAt = time.Now()
		}
	}
}

func (df *deferrer) mayBringResponses() bool {
	return df.from.isPeer() && df.from.dispatcher.asked.includes(df.from.origin)
}

// askedServers are the other servers to which transforms have lately sent requests.
type askedServers struct {
	mu sync.Mutex
	at map[uint64]time.Time // by origin
}

func (a *askedServers) add(origin uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.at == nil {
		a.at = make(map[uint64]time.Time)
	}
	if _, known := a.at[origin]; !known {
		maps.DeleteFunc(a.at, func(_ uint64, at time.Time) bool { return time.Since(at) >= askMemory })
	}
	a.at[origin] = time.Now()
}

func (a *askedServers) includes(origin uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return time.Since(a.at[origin]) < askMemory || time.Since(a.at[anyOrigin]) < askMemory
}

// NoteAsk must precede a transform's request on a subject of the account.
func (a *Account) NoteAsk(name string) {
	var found sublist.Result[*Subscription]
	a.interest.Match(subject.View([]byte(name)), &found)
	asked := &a.dispatcher.asked
	note := func(subs []*Subscription) {
		for _, sub := range subs {
			switch sub.target.kind {
			case KindRouter:
				asked.add(sub.origin)
			case KindGateway: // the response takes another connection
				asked.add(anyOrigin)
			}
		}
	}
	note(found.Plain)
	for i := range found.Queues {
		note(found.Queues[i].Members)
	}
	if len(found.Plain)+len(found.Queues) == 0 { // an import may lead anywhere
		asked.add(anyOrigin)
	}
}
