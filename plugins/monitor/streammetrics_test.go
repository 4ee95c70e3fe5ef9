package monitor

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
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
