package consensus

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// withIdleLeader runs a test on a group of three whose followers have ended their probation.
func withIdleLeader(t *testing.T, test func(t *testing.T, c *testCluster, leader *testServer, followers []string)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, "abc", 1)
		defer c.close()
		leader, followers := c.idleLeader()
		test(t, c, leader, followers)
	})
}

// idleLeader starts the servers, and returns when the followers have ended their probation.
func (c *testCluster) idleLeader() (leader *testServer, followers []string) {
	c.start("abc")
	c.write(1, 0)
	time.Sleep(5 * time.Second)
	leader = c.leader()
	for _, s := range c.running() {
		if s != leader {
			followers = append(followers, s.name)
		}
	}
	return leader, followers
}

func TestConcurrentConfirmationsTakeOneRoundTripAndNoEntry(t *testing.T) {
	withIdleLeader(t, func(t *testing.T, c *testCluster, leader *testServer, _ []string) {
		const delay = 50 * time.Millisecond
		c.net.SetDelay(leader.name, delay)
		g, start := leader.toy.group, time.Now()
		applied := g.Status().Applied
		var outcomes []<-chan error
		for range 100 {
			outcomes = append(outcomes, leader.read())
		}
		for _, outcome := range outcomes {
			if err := <-outcome; err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(start); took < delay || took >= 3*delay {
			t.Errorf("they took %v", took)
		}
		if rounds := g.currentProposer().rounds.latest.number; rounds != 2 {
			t.Errorf("they took %d rounds, want one for the first and one for the others", rounds)
		}
		if now := g.Status().Applied; now != applied {
			t.Errorf("the log has grown from %d to %d", applied, now)
		}
	})
}

func TestConfirmationDoesNotWaitForASilentFollower(t *testing.T) {
	withIdleLeader(t, func(t *testing.T, c *testCluster, leader *testServer, followers []string) {
		for _, silent := range followers {
			c.net.Cut(silent, leader.name)
			start := time.Now()
			if err := <-leader.read(); err != nil || time.Since(start) > 100*time.Millisecond {
				t.Errorf("without %s: %v after %v", silent, err, time.Since(start))
			}
			c.net.HealAll()
			time.Sleep(10 * time.Second)
		}
	})
}

func TestLeaderWithoutAMajorityIsNotConfirmed(t *testing.T) {
	withIdleLeader(t, func(t *testing.T, c *testCluster, leader *testServer, followers []string) {
		for _, name := range followers {
			c.net.Cut(leader.name, name)
		}
		if err := <-leader.read(); !errors.Is(err, ErrUnknown) {
			t.Errorf("got %v", err)
		}
	})
}
