//go:build linux && !ordinary

package netio

import (
	"time"

	"github.com/trellismq/trellis/internal/base/fastpath"
)

const (
	// readsAfterHeavy is the number of small reads after which a connection with heavy work rejoins the poller.
	readsAfterHeavy = 8
	// readsAfterDetach is the same for a connection that detached. It grows by detachBackoff, up to maxReadsToJoin,
	// when the connection detaches again soon.
	readsAfterDetach = 16
	detachBackoff    = 16
	maxReadsToJoin   = 1 << 16
	// A connection that is alone in soleBatches consecutive poll batches, less than soleGap apart, is cheaper to
	// serve with its own goroutine. It rejoins after solePeriod, in case others have become active.
	soleBatches = 64
	soleGap     = 2 * time.Millisecond
	solePeriod  = 200 * time.Millisecond
	// soleBatchesAgain replaces soleBatches after that period, until the connection is not alone.
	soleBatchesAgain = 8
	// busyBatches is the number of busy poll batches after which a connection leaves the runtime's poller.
	busyBatches = 64
)

var (
	soleConnection = fastpath.Enabled("sole-connection")
	unregisterBusy = fastpath.Enabled("unregister-busy")
)

// load is a connection's recent traffic, which decides whether the poller serves it.
type load struct {
	smallReads  int   // consecutive small reads on its own goroutine
	readsToJoin int   // small reads needed to join the poller
	polls       int   // times served by the poller since it last detached
	solePolls   int   // consecutive poll batches with no other connection
	busyPolls   int   // busy poll batches
	lastBatch   int64 // Unix nanoseconds
}

// noteRead records a read of n bytes with its work.
func (l *load) noteRead(n int, w *work) {
	l.smallReads++
	if n > maxSmallRead || w.wasHeavy() {
		l.smallReads = 0
	}
}

// isLight reports whether the connection should join the poller.
func (l *load) isLight() bool { return l.smallReads >= l.readsToJoin }

// noteSole records whether the connection was alone in a batch that began at now, and reports isSole.
func (l *load) noteSole(b *PollBatch, now int64) bool {
	gap := time.Duration(now - l.lastBatch)
	l.lastBatch = now
	if l.solePolls++; b.size != 1 || gap >= soleGap || !soleConnection {
		l.solePolls = 0
	}
	return l.isSole()
}

// isSole reports whether the connection is the only busy one.
func (l *load) isSole() bool { return l.solePolls >= soleBatches }

// noteBusy records a poll batch, and reports whether the connection should leave the runtime's poller.
func (l *load) noteBusy(b *PollBatch) bool {
	if b.size < busyEvents || !unregisterBusy {
		return false
	}
	l.busyPolls = (l.busyPolls + 1) % busyBatches
	return l.busyPolls == 0
}

// noteHeavy delays the connection's return to the poller.
func (l *load) noteHeavy() { l.readsToJoin = max(l.readsToJoin, readsAfterHeavy) }

// noteDetach delays the connection's return to the poller.
func (l *load) noteDetach() {
	if l.polls < 4*l.readsToJoin {
		l.readsToJoin = min(l.readsToJoin*detachBackoff, maxReadsToJoin)
	} else {
		l.readsToJoin = readsAfterDetach
	}
	l.polls = 0
}
