package monitor

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestScrapesDoNotPileUpBehindStalledStreams(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		stall := make(chan struct{})
		c := newStreamCollector(&Monitor{source: Source{StreamStats: func() []StreamStats {
			calls.Add(1)
			<-stall
			return []StreamStats{{Name: "S"}}
		}}})
		for range 3 {
			if _, ok := c.readStreams(1); ok {
				t.Fatal("stalled streams answered")
			}
		}
		if n := calls.Load(); n != 1 {
			t.Errorf("%d calls are outstanding, want 1", n)
		}
		close(stall)
		if streams, ok := c.readStreams(1); !ok || len(streams) != 1 {
			t.Errorf("after the stall: %v, %v", streams, ok)
		}
	})
}

func TestListingsShareOneSnapshotForAMultipleOfItsCost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const cost = 200 * time.Millisecond
		var calls atomic.Int32
		c := streamCache{reader: newStreamReader(&Source{StreamStats: func() []StreamStats {
			calls.Add(1)
			time.Sleep(cost)
			return []StreamStats{{Name: "S"}}
		}})}
		for range 600 { // a minute of requests
			if s := c.get(envelope{}); len(s.streams.rows) != 1 {
				t.Fatalf("got %+v", s)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if n := calls.Load(); n < 14 || n > 16 {
			t.Errorf("the streams were read %d times, want about one read in %v", n, snapshotFactor*cost)
		}
	})
}

func TestListingsReportStalledStreams(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		stall := make(chan struct{})
		c := streamCache{reader: newStreamReader(&Source{StreamStats: func() []StreamStats {
			<-stall
			return nil
		}})}
		if err := c.get(envelope{}).err; err != errStreamsStalled {
			t.Errorf("during the stall: %v", err)
		}
		close(stall)
		time.Sleep(2 * minSnapshotAge)
		if err := c.get(envelope{}).err; err != nil {
			t.Errorf("after the stall: %v", err)
		}
	})
}
