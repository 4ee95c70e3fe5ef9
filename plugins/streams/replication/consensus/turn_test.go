package consensus

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"
)

// startBulk opens further groups, and submits steps to each on the server a. The result waits for their outcomes.
func (c *testCluster) startBulk(groups, steps, size int) (await func()) {
	var leaders []*toy
	for i := range groups {
		for _, s := range c.running() {
			m := s.open(GroupID{byte(2 + i)}, c.founders)
			m.group.SetMembers(c.wanted)
			m.group.Start()
			if s.name == "a" {
				leaders = append(leaders, m)
			}
		}
	}
	var pending sync.WaitGroup
	value := "bulk " + strings.Repeat("x", size)
	for _, m := range leaders {
		c.within(10*time.Second, "a leads", func() bool { return m.group.Status().Leading })
	}
	for range steps {
		for _, m := range leaders {
			pending.Add(1)
			taken := m.append(value, func(_ uint64, err error) {
				if err != nil {
					c.t.Errorf("a step of the backlog has failed: %v", err)
				}
				pending.Done()
			})
			if !taken {
				c.t.Fatal("a step of the backlog was not taken")
			}
		}
	}
	return pending.Wait
}

// The backlog takes longer than commitLimit, and must depose no leader.
func TestASmallStepDoesNotWaitForTheBacklogOfOtherGroups(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *testCluster) {
		c.start("ab")
		c.write(1, 0)
		c.net.SetBandwidth(1 << 20)
		await := c.startBulk(8, 4, 512<<10)
		time.Sleep(time.Second)
		began := time.Now()
		if err := <-c.leader().submit(0); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the step took %v, beside a backlog of 16 s", took)
		}
		await()
	})
}

func TestAHangingStoreHoldsUpNoSmallStepOfAnotherGroup(t *testing.T) {
	t.Parallel()
	n := &Node{peerWindow: peerWindow, peers: map[string]*peer{"b": {}}}
	stuck, err := n.awaitTurn(t.Context(), "b", GroupID{1}, peerWindow)
	if err != nil {
		t.Fatal(err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := n.awaitTurn(ended, "b", GroupID{2}, 1<<20); err == nil {
		t.Error("a large append has entered the full window")
	}
	small, err := n.awaitTurn(ended, "b", GroupID{3}, 100)
	if err != nil {
		t.Fatalf("a small append has to wait: %v", err)
	}
	n.endTurn(small, true)
	n.endTurn(stuck, false)
	if _, err := n.awaitTurn(ended, "b", GroupID{2}, peerWindow); err != nil {
		t.Errorf("the abandoned turn still takes room: %v", err)
	}
}
