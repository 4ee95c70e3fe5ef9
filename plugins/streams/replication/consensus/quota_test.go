package consensus

import (
	"errors"
	"testing"
	"time"
)

func TestFullFollowerStopsUntilThereIsRoom(t *testing.T) {
	for name, logBytes := range map[string]int64{"within the log": 0, "behind the log": 4 << 10} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, "abc", func(t *testing.T, c *testCluster) {
				c.logBytes = logBytes
				c.start("abc")
				full := c.server("c")
				full.limit.Store(10)
				c.write(50, 1000)
				time.Sleep(time.Minute)
				c.write(1, 0)
				status := full.toy.group.Status()
				if values := len(full.toy.list()); values > 10 || status.Current || !errors.Is(status.Err, ErrNoRoom) {
					t.Errorf("the full follower has %d values, and the status %s", values, summary(status))
				}
				if c.leader().toy.group.Full() || status.Term != 2 {
					t.Errorf("the majority was disturbed: %s", summary(c.leader().toy.group.Status()))
				}
				full.limit.Store(100)
				c.converge()
			})
		})
	}
}

func TestFullFollowerCopiesTheStateInsteadOfReplayingALongLog(t *testing.T) {
	for _, fullFor := range []time.Duration{0, 10 * time.Second} {
		t.Run(fullFor.String(), func(t *testing.T) {
			inCluster(t, "abc", func(t *testing.T, c *testCluster) {
				c.start("abc")
				c.server("c").limit.Store(1)
				c.write(40, 100_000)
				time.Sleep(fullFor)
				c.server("c").limit.Store(0)
				c.converge()
				if count, _ := c.catchUps("c"); count != 1 {
					t.Errorf("%d catch-ups", count)
				}
			})
		})
	}
}

func TestLeaderLearnsThatItsMajorityIsFullAndCanStillCommit(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		g := c.leader().toy.group
		c.server("b").limit.Store(10)
		c.server("c").limit.Store(10)
		if c.write(10, 0); g.Full() {
			t.Error("the group is full below the limit")
		}
		if c.write(3, 0); !g.Full() || g.Status().Term != 2 {
			t.Errorf("beyond the limit, Full is %t in term %d", g.Full(), g.Status().Term)
		}
		c.converge()
		c.server("b").limit.Store(100)
		c.within(5*time.Second, "the news that there is room", func() bool { return !g.Full() })
		c.write(20, 0)
	})
}
