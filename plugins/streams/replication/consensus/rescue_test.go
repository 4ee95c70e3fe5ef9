package consensus

import (
	"testing"
	"time"
)

// survivorOfThree leaves only c running, with 5 values.
func survivorOfThree(c *testCluster) *Group {
	c.start("abc")
	c.write(5, 0)
	c.converge()
	c.crash("ab")
	return c.group("c")
}

func TestRescuedCopyDoesNotWaitForTheEntriesOfItsSource(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		g := survivorOfThree(c)
		g.mu.Lock()
		g.position.wholeAt = g.position.index + 1000 // as after a copy of a busy source
		g.mu.Unlock()
		if err := g.Rescue(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.start("ab")
		c.converge()
	})
}

func TestRescuedReplicaIsNoLongerOfAnotherHistory(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		g := survivorOfThree(c)
		d := g.disk.Load()
		v := d.vote.get()
		v.forked = true
		if err := d.writer.writeAndWait(d.vote.set(v)); err != nil {
			t.Fatal(err)
		}
		g.Resync()
		if !g.Status().Forked {
			t.Fatal("the replica is not forked before the rescue")
		}
		if err := g.Rescue(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.write(1, 0)
		g.Resync()
		if g.Status().Forked {
			t.Error("later damage counts as a fork")
		}
	})
}

func TestOnlyAReplicaWithStepsThatTheRescueLacksIsForked(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(5, 0)
		c.converge()
		restoreB, restoreC := c.snapshot("b"), c.snapshot("c")
		c.write(5, 0)
		c.converge()
		c.crash("a")
		restoreB()
		restoreC()
		c.forget(5)
		c.start("c")
		if err := c.group("c").Rescue(t.Context()); err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]bool{"a": true, "b": false} {
			s, forked := c.boot(name), make(chan bool, 1)
			s.toy = s.open(c.id, c.founders)
			s.toy.onFetch = func() {
				select {
				case forked <- s.toy.group.disk.Load().vote.get().forked:
				default:
				}
			}
			c.startGroup(s)
			c.within(20*time.Second, name+" copies", func() bool { return len(forked) > 0 })
			if got := <-forked; got != want {
				t.Errorf("%s is forked: %t", name, got)
			}
		}
		c.converge()
	})
}
