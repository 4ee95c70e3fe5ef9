package consensus

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

// expectRestart checks that an instance is replaced for a reason after a limit, and not before.
func (c *testCluster) expectRestart(limit time.Duration, reason string) {
	c.t.Helper()
	logged := func() bool {
		_, journal := c.findings()
		return strings.Contains(journal, reason)
	}
	if eventually(limit-500*time.Millisecond, logged) {
		c.t.Errorf("%q before %v", reason, limit)
	}
	if !eventually(2*quietTicks*tickInterval, logged) {
		c.t.Errorf("no restart because %s", reason)
	}
}

func TestLeaderThatCommitsNothingGivesWay(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(1, 0)
		time.Sleep(2 * commitLimit) // an idle leader stays
		stuck := &c.group("a").applying
		stuck.Lock()
		c.server("a").submit(0)
		c.expectRestart(commitLimit, "the leader commits nothing")
		stuck.Unlock()
		c.write(1, 0)
		c.converge()
	})
}

func TestLeaderThatCannotBeginItsEpochGivesWay(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.converge()
		stuck := &c.group("b").applying
		stuck.Lock()
		transferred := make(chan error, 1)
		go func() { transferred <- c.group("a").Transfer(t.Context(), "b") }()
		c.expectRestart(commitLimit, "the leader commits nothing")
		stuck.Unlock()
		// The transfer times out if b gets stuck before it has told a of its first commit.
		if err := <-transferred; err != nil && !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		c.write(1, 0)
		c.converge()
	})
}

func TestFollowersReplaceASilentLeaderWhoseServerIsUp(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(1, 0)
		c.converge()
		resume := make(chan struct{})
		defer close(resume)
		c.group("a").commands <- func(s *supervisor) {
			s.instance.Load().cancel() // it sends nothing more, and its supervisor does not notice
			<-resume
		}
		c.expectRestart(leaderSilence, "the leader is silent")
		c.within(5*time.Second, "another leader", func() bool {
			return c.group("b").Status().Leading || c.group("c").Status().Leading
		})
	})
}
