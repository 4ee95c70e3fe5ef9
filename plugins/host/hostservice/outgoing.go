package hostservice

import (
	"context"
	"time"
)

// A surplus usually means no more than that a deleted key has come back. So the load that resolves it must hold up
// neither changes nor logins. The feed that has found the surplus becomes the outgoing one: it keeps its table up to
// date on a goroutine of its own, until the next feed has loaded or has failed.

// maxOutgoingTime bounds how long a load that is slow or stuck can hide a purge. The copy then gets out of date.
const maxOutgoingTime = time.Minute

func (f *feed) isOutgoing() bool { return f.stopped != nil }

// becomeOutgoing lets a live feed go on beside its watcher. ctx is that of the watcher.
func (f *feed) becomeOutgoing(ctx context.Context) {
	f.stopped = make(chan struct{})
	f.outgoing = f
	f.tasks.Go(func() {
		limit := time.AfterFunc(maxOutgoingTime, f.cancel)
		defer limit.Stop()
		err := f.run() // after a fault, the table waits for the next one, as usual
		close(f.stopped)
		f.close(ctx, err)
	})
}

// stopOutgoing ends the outgoing feed, if there is one. That must precede any replacement of its table.
func (w *watcher) stopOutgoing() {
	if w.outgoing == nil {
		return
	}
	w.outgoing.cancel()
	<-w.outgoing.stopped
	w.outgoing = nil
}

// overtake stops the outgoing feed, and extends the load by the changes since it began. Otherwise the new table would
// bring back keys that the old one has already lost.
func (f *feed) overtake() error {
	f.stopOutgoing()
	f.table.confirmed = time.Now() // holds when look-ups get the table
	err := f.compare()
	if err != nil {
		return err
	}
	f.initial, err = f.dueDeliveries()
	return err
}
