package rowstore

import (
	"context"
	"sync/atomic"
)

// staleLooks is how many looks in a row must get their answers while one transaction gets none.
const staleLooks = 3

// staleWriter replaces a writer's connection that has died silently, as when a firewall has forgotten all connections.
// It acts only after another connection has died in that way. It then interrupts a transaction that stays unanswered
// while the database answers the watch. The host reopens the store, and submits those batches again.
type staleWriter struct {
	interrupt atomic.Pointer[context.CancelFunc] // of the running transaction, or nil
	suspicion atomic.Pointer[suspicion]          // nil if there is none
}

// suspicion is the time from the death of another connection until the writer's next commit.
type suspicion struct {
	commits uint64 // those of the store when it arose

	// These belong to the watch.
	seen  *context.CancelFunc // staleWriter.interrupt at the last look
	looks int                 // that have found it
}

// track registers a transaction until the returned function is called, which also calls cancel.
func (w *staleWriter) track(cancel context.CancelFunc) context.CancelFunc {
	w.interrupt.Store(&cancel)
	return func() {
		w.interrupt.Store(nil)
		cancel()
	}
}

// noteDeadConnection is called when a connection has had no answer, and was given up.
func (w *staleWriter) noteDeadConnection(commits uint64) {
	w.suspicion.Store(&suspicion{commits: commits})
}

// interruptIfStale is called after each answer to the watch, and reports whether it has interrupted a transaction.
func (w *staleWriter) interruptIfStale(commits uint64) bool {
	running, s := w.interrupt.Load(), w.suspicion.Load()
	if s == nil || commits != s.commits || running == nil {
		return false
	}
	if running != s.seen {
		s.seen = running
		s.looks = 0
	}
	s.looks++
	if s.looks < staleLooks {
		return false
	}
	w.suspicion.Store(nil)
	(*running)()
	return true
}
