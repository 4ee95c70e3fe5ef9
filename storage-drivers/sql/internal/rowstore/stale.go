package rowstore

import (
	"context"
	"sync/atomic"
)

// staleLooks is how many looks in a row must get their answers while one transaction gets none.
const staleLooks = 3

// staleWriter replaces a writer's connection that has died silently, as when a firewall has forgotten all connections.
// It acts only after the watch has lost its own connection in that way. It then interrupts a transaction that stays
// unanswered while the database answers the watch. The host reopens the store, and submits those batches again.
type staleWriter struct {
	interrupt atomic.Pointer[context.CancelFunc] // of the running transaction, or nil

	// These belong to the watch.
	isSuspect bool
	commits   uint64              // those of the store when the suspicion arose
	seen      *context.CancelFunc // interrupt at the last look
	looks     int                 // that have found it
}

// track registers a transaction until the returned function is called, which also calls cancel.
func (w *staleWriter) track(cancel context.CancelFunc) context.CancelFunc {
	w.interrupt.Store(&cancel)
	return func() {
		w.interrupt.Store(nil)
		cancel()
	}
}

func (w *staleWriter) noteTimeout(commits uint64) {
	w.isSuspect = true
	w.commits = commits
	w.looks = 0
}

// interruptIfStale is called after each answer to the watch, and reports whether it has interrupted a transaction.
func (w *staleWriter) interruptIfStale(commits uint64) bool {
	running := w.interrupt.Load()
	if !w.isSuspect || commits != w.commits || running == nil {
		return false
	}
	if running != w.seen {
		w.seen = running
		w.looks = 0
	}
	w.looks++
	if w.looks < staleLooks {
		return false
	}
	w.isSuspect = false
	(*running)()
	return true
}
