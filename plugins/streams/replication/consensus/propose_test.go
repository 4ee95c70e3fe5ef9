package consensus

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestBurstOfStepsOnALongLinkTakesOneRoundTrip(t *testing.T) {
	withIdleLeader(t, func(t *testing.T, c *testCluster, leader *testServer, _ []string) {
		commit := func(steps int) time.Duration {
			start := time.Now()
			var last <-chan error
			for range steps {
				last = leader.submit(0)
			}
			if err := <-last; err != nil {
				t.Fatal(err)
			}
			return time.Since(start)
		}
		for _, delay := range []time.Duration{100 * time.Millisecond, 15 * time.Millisecond} {
			c.net.SetDelay(leader.name, delay)
			one := commit(1)
			if burst := commit(100); burst > one*3/2 {
				t.Errorf("one step took %v, and a burst %v", one, burst)
			}
		}
	})
}

func TestUnsyncedLeaderWritesASmallEntryAtItsCommitOrAtTheNextTick(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, "abc", 1)
		c.unsynced = true
		defer c.close()
		leader, _ := c.idleLeader()
		log := leader.toy.group.disk.Load().log
		c.net.SetDelay(leader.name, 2*tickInterval)
		synctest.Wait() // for a tick at this instant
		before := log.durableIndex()
		outcome := leader.submit(0)
		synctest.Wait()
		if _, last, _ := log.extent(); last != before+1 || log.writer.unsent() != 1 {
			t.Fatalf("the log ends at %d after %d, and %d writes are unsent", last, before, log.writer.unsent())
		}
		time.Sleep(tickInterval * 3 / 2)
		if len(outcome) > 0 || log.durableIndex() != before+1 {
			t.Errorf("after a tick, %d steps are done and entry %d is durable", len(outcome), log.durableIndex())
		}
		if err := <-outcome; err != nil {
			t.Fatal(err)
		}
	})
}

func (w *writer) unsent() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.queue) - w.sent
}
