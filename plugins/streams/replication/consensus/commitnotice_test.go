package consensus

import (
	"testing"
	"testing/synctest"
	"time"
)

// commitOne submits a step, and waits until it is done.
func commitOne(t *testing.T, leader *testServer) {
	t.Helper()
	if err := <-leader.submit(0); err != nil {
		t.Fatal(err)
	}
}

// readDelay returns how long a read on a follower waits.
func readDelay(t *testing.T, g *Group) time.Duration {
	t.Helper()
	start := time.Now()
	if err := g.WaitApplied(t.Context()); err != nil {
		t.Fatal(err)
	}
	return time.Since(start)
}

func TestReadAfterAWriteDoesNotWaitForTheCommitTimeout(t *testing.T) {
	withIdleLeader(t, func(t *testing.T, c *testCluster, leader *testServer, followers []string) {
		c.crash(followers[1]) // so that the reader has each entry by the time it is done
		reader := c.group(followers[0])
		commitOne(t, leader)
		readDelay(t, reader)
		for range 20 {
			time.Sleep(time.Second)
			commitOne(t, leader)
			if delay := readDelay(t, reader); delay >= commitTimeout/2 {
				t.Fatalf("the read waited %v", delay)
			}
		}
	})
}

func TestFollowerStopsAskingForCommitsWhenItsReadsEnd(t *testing.T) {
	withIdleLeader(t, func(t *testing.T, c *testCluster, leader *testServer, followers []string) {
		readersAfter := func(steps int) int {
			for range steps {
				commitOne(t, leader)
			}
			time.Sleep(time.Second)
			g := leader.toy.group
			at := g.currentPosition()
			return len(g.instance.Load().readers(entryID{at.term, at.index}))
		}
		readDelay(t, c.group(followers[0]))
		if n := readersAfter(1); n != 1 {
			t.Errorf("%d readers after a read on one follower", n)
		}
		if n := readersAfter(readingEntries + 1); n != 0 {
			t.Errorf("%d readers after many entries without a read", n)
		}
	})
}

func TestFollowerWithoutReadsAppliesTheLastOfManyEntriesPromptly(t *testing.T) {
	withIdleLeader(t, func(t *testing.T, c *testCluster, leader *testServer, followers []string) {
		for range 50 {
			commitOne(t, leader)
		}
		time.Sleep(4 * commitTimeout)
		for _, name := range followers {
			if got, want := c.group(name).stored.Load(), leader.toy.group.stored.Load(); got != want {
				t.Errorf("%s has applied entry %d of %d", name, got, want)
			}
		}
	})
}

func TestFollowerThatIsAlwaysReadingAppliesEachCommitAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, "abc", 1)
		c.alwaysReading = true
		defer c.close()
		leader, followers := c.idleLeader()
		c.crash(followers[1]) // so that the other has each entry by the time it is done
		for range readingEntries + 1 {
			commitOne(t, leader)
		}
		for range 20 {
			time.Sleep(time.Second)
			commitOne(t, leader)
			time.Sleep(commitTimeout / 2)
			if got, want := c.group(followers[0]).stored.Load(), leader.toy.group.stored.Load(); got != want {
				t.Fatalf("the follower has applied entry %d of %d", got, want)
			}
		}
	})
}
