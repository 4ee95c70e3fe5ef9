package consensus

import (
	"fmt"
	"testing"
	"time"
)

// expectOneTerm fails the test if an election has taken place since the first.
func (c *testCluster) expectOneTerm() {
	c.t.Helper()
	for _, s := range c.running() {
		if term := s.toy.group.Status().Term; term != 2 {
			c.t.Errorf("%s is in term %d", s.name, term)
		}
	}
}

func TestLargeEntryOnNarrowLinksDeposesNoLeader(t *testing.T) {
	const size = 200 << 10
	// The times exceed, in turn, the limits on silence, calls, commits, and those of the library.
	for _, seconds := range []int{4, 7, 15, 60} {
		t.Run(fmt.Sprint(seconds, "s"), func(t *testing.T) {
			inCluster(t, "abc", func(t *testing.T, c *testCluster) {
				c.start("abc")
				c.write(1, 0)
				c.converge()
				c.net.SetBandwidth(size / seconds)
				if err := <-c.leader().submit(size); err != nil {
					t.Errorf("the step has failed: %v", err)
				}
				c.converge()
				c.expectOneTerm()
			})
		})
	}
}

func TestBacklogOnNarrowLinksDeposesNoLeader(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(1, 0)
		c.net.SetBandwidth(20 << 10)
		var outcomes []<-chan error
		for range 100 {
			outcomes = append(outcomes, c.leader().submit(10<<10))
		}
		for _, outcome := range outcomes {
			if err := <-outcome; err != nil {
				t.Fatalf("a step has failed: %v", err)
			}
		}
		c.converge()
		c.expectOneTerm()
	})
}

func TestLeaderThatIsCutOffDuringALargeEntryIsReplaced(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(1, 0)
		c.net.SetBandwidth(20 << 10)
		outcome := c.server("a").submit(200 << 10)
		time.Sleep(3 * time.Second)
		c.net.Cut("a", "b")
		c.net.Cut("a", "c")
		c.within(4*time.Second, "another leader", func() bool { return c.findLeader() != nil && c.leader().name != "a" })
		c.within(10*time.Second, "the old leader's verdict", func() bool { return len(outcome) > 0 })
	})
}
