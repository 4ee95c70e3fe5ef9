package consensus

import (
	"testing"
	"time"
)

func TestBurstOfStepsOnALongLinkTakesOneRoundTrip(t *testing.T) {
	withIdleLeader(t, func(t *testing.T, c *testCluster, leader *testServer, _ []string) {
		c.net.SetDelay(leader.name, 100*time.Millisecond)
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
		one := commit(1)
		if burst := commit(100); burst > one*3/2 {
			t.Errorf("one step took %v, and a burst %v", one, burst)
		}
	})
}
