package broker

import (
	"strconv"
	"testing"
)

func TestWatchKeepsABurstInOrderUpToItsLimit(t *testing.T) {
	t.Parallel()
	const pending = 4 * channelEvents
	w := new(Broker).Watch(WatchOptions{Pending: pending, Wants: func(EventKind, string) bool { return true }})
	defer w.Close()
	for i := range pending + 5 {
		w.source.ConnectionCountChanged(strconv.Itoa(i))
	}
	for i := range pending {
		if e := <-w.Events(); e.Account != strconv.Itoa(i) {
			t.Fatalf("event %d is that of account %q", i, e.Account)
		}
	}
	w.source.ConnectionCountChanged("later")
	if e := <-w.Events(); e.Account != "later" || w.Dropped() != 5 {
		t.Errorf("after the burst came account %q, and %d events were dropped, want 5", e.Account, w.Dropped())
	}
}
