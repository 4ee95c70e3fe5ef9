package netio

import (
	"runtime"
	"time"
)

// Light work runs at once, also on the poller. Heavy work leaves the poller, and runs in one of the [workSlots].

const (
	// maxSmallRead is the largest read, in bytes, that counts as light traffic.
	maxSmallRead = 4 << 10
	// heavyRead is the size in bytes from which a read on the poller is heavy work.
	heavyRead = 16 << 10
	// timeSlice is the time after which the work of a batch is heavy, and after which it passes its slot to a waiter.
	timeSlice = 2 * time.Millisecond
	// maxLightItems is the most items of a batch that count as light work before their time is known.
	maxLightItems = 32
	// maxPollTime is the time from the first work of a poll batch after which all further work in it is heavy.
	maxPollTime = 10 * time.Millisecond
)

// workState says how the work of a connection's batch runs.
type workState uint8

const (
	outsideBatch workState = iota // between two reads, or there is no socket; nothing is limited
	noWork                        // none has been announced since the read, or since the last Detach
	lightWork
	slottedWork   // heavy, and it holds a slot
	unlimitedWork // heavy, on a connection that never waits for a slot
)

// workWeight says whether a batch has had heavy work, and why.
type workWeight uint8

const (
	neverHeavy    workWeight = iota
	presumedHeavy            // a time was up, which may be the fault of other connections or processes
	largeWork                // it has had many items or bytes
)

// work is the computation that a connection's batch has announced.
type work struct {
	slots *workSlots // nil until the connection is served
	state workState
	began time.Duration // when the state was entered
	lease uint64        // of slottedWork

	// These cover the current batch or, outside one, the last.
	items  int
	spent  time.Duration // before began
	weight workWeight

	length workLength // of the last batch, or of this one once it has used a time slice
}

// Work announces a computation of unknown length on a number of items, such as the call of a transform. It may leave
// the poller, and wait for the work of other connections. The computation ends with the batch, or at [Link.Detach].
func (l *Link) Work(items int) {
	w := &l.work
	switch w.state {
	case outsideBatch:
		l.turn.Leave()
	case unlimitedWork:
	case noWork, lightWork:
		w.items += items
		l.weighWork(w.items > maxLightItems)
	case slottedWork:
		if w.slots.hasWaiters() && w.slots.now()-w.began >= timeSlice {
			l.endWork()
			w.length = continuedWork
			l.beginHeavyWork()
		}
	}
}

// WorkDeadline returns when the announced work should be interrupted and announced again, or zero if it may go on.
func (l *Link) WorkDeadline() time.Time {
	w := &l.work
	switch {
	case w.state == lightWork: // it turns out to be heavy then
		return w.slots.epoch.Add(w.began + timeSlice - w.spent)
	case w.state == slottedWork && w.slots.hasWaiters():
		return w.slots.epoch.Add(w.began + timeSlice)
	}
	return time.Time{}
}

// weighWork begins or continues light work, unless that has become heavy.
func (l *Link) weighWork(isLarge bool) {
	w := &l.work
	now := w.slots.now()
	if w.state == noWork {
		w.state = lightWork
		w.began = now
	}
	if l.batch != nil && l.batch.workDeadline == 0 {
		l.batch.workDeadline = now + maxPollTime
	}
	isSlow := w.length != shortWork || w.spent+now-w.began >= timeSlice
	pollIsLate := l.batch != nil && now >= l.batch.workDeadline
	switch {
	case isLarge:
		w.weight = largeWork
	case isSlow, pollIsLate:
		w.weight = max(w.weight, presumedHeavy)
	case w.items > 1 && w.slots.hasWaiters(): // it may be part of that burst, and would compete for its instances
		w.weight = max(w.weight, presumedHeavy)
	default:
		return
	}
	l.endWork()
	l.beginHeavyWork()
}

// wasHeavy reports whether the last batch has run as heavy work, and was large or long indeed.
func (w *work) wasHeavy() bool {
	return w.weight == largeWork || w.weight == presumedHeavy && w.length != shortWork
}

func (l *Link) beginHeavyWork() {
	w := &l.work
	l.takeTurn().End()
	if l.batch != nil {
		l.Detach()
		runtime.Gosched() // the poller's new goroutine would otherwise wait for this processor
	}
	if l.WaitsForSlots {
		w.lease = w.slots.acquire(w.length)
		w.state = slottedWork
	} else {
		w.state = unlimitedWork
	}
	w.began = w.slots.now()
}

// endWork counts the time of the announced work, and frees its slot.
func (l *Link) endWork() {
	w := &l.work
	if w.state == outsideBatch || w.state == noWork {
		return
	}
	w.spent += w.slots.now() - w.began
	if w.state == slottedWork {
		w.slots.release(w.lease)
	}
	w.state = noWork
}

// feed runs the batch of n bytes that were read into the input's space.
//
// A read that is not small is work in itself, whatever its operations are. A flood that has its own goroutine is exempt
// from that as long as each of its reads is done within a time slice.
func (l *Link) feed(in input, h Handler, n int) Status {
	w := &l.work
	w.state = noWork
	w.items = 0
	w.spent = 0
	w.weight = neverHeavy
	if n > maxSmallRead && (l.batch != nil || w.length == longWork) {
		l.weighWork(n >= heavyRead)
	}
	status := in.Feed(h, n)
	l.endWork()
	w.state = outsideBatch
	w.length = shortWork
	if w.spent >= timeSlice {
		w.length = longWork
	}
	return status
}
