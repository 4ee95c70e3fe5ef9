package consensus

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
	"github.com/trellismq/trellis/test/kit/simkit"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// restartIn returns a fault that cuts a server off, takes its replica through some events, and cuts its power.
func restartIn(events ...recovery.Event) func(*simulation) {
	return func(s *simulation) {
		if !s.settle() {
			return
		}
		leader, followers := s.roles()
		victim := s.anyOf(leader + followers)
		s.partition(victim)
		time.Sleep(10 * time.Millisecond) // for the frames on their way
		g := s.group(victim)
		for _, e := range events {
			g.record(e)
		}
		if err := g.disk.Load().writer.writeAndWait(); err != nil {
			s.fail(err.Error())
		}
		before := g.state()
		s.powerLoss(victim)
		server := s.boot(victim)
		server.toy = server.open(s.id, s.founders)
		after := server.toy.group.state()
		s.startGroup(server)
		if after != before.After(recovery.Opened) {
			s.fail(fmt.Sprintf("a restart has changed %+v to %+v", before, after))
		}
		s.net.HealAll()
	}
}

func TestSimulationWithARestartInEachState(t *testing.T) {
	t.Parallel()
	for _, seed := range simkit.Seeds(testsize.Pick(1, 200)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			violations, journal := simulateWith(t, int(seed), func(*testCluster) {}, func(s *simulation) {
				restartIn()(s)
				for _, fault := range []recovery.Event{recovery.FellBehind, recovery.LoadFailed, recovery.StepFailed} {
					restartIn(fault)(s)
					restartIn(fault, recovery.CopyBegan)(s)
				}
			})
			if len(violations) > 0 {
				t.Errorf("%s\n%s", violations[0], journal)
			}
		})
	}
}

// strand leaves "a" as the provisional leader of five servers, of which only "b" has rejoined.
func (c *testCluster) strand() {
	c.holders = []string{"a", "b"}
	c.start("abcde")
	c.write(5, 0)
	c.converge()
	c.wipe("bcde")
	restart := func(s *supervisor) error { return s.rescue(recovery.AdoptedProvisionally) }
	if err := c.group("a").do(c.t.Context(), restart); err != nil {
		c.t.Fatal(err)
	}
	c.start("b")
	c.within(20*time.Second, "two voters", func() bool { return c.group("b").currentPosition().members.voters() == 2 })
}

func TestProvisionalGroupRefusesWritesAfterRestartsAndUnderAnotherLeader(t *testing.T) {
	inCluster(t, "abcde", func(t *testing.T, c *testCluster) {
		c.strand()
		c.crash("ab")
		c.start("ab")
		for _, name := range []string{"a", "b"} {
			g := c.group(name)
			c.within(30*time.Second, name+" is elected", func() bool {
				_ = c.group(c.others(name)).Transfer(t.Context(), name) // it fails unless that one leads
				return g.currentProposer() != nil
			})
			if err := g.SubmitStep(nil, nil, nil); !errors.Is(err, ErrNotLeader) {
				t.Fatalf("%s answers a write with %v", name, err)
			}
			if obstacle := g.Obstacle(); obstacle == nil || obstacle.On != "servers c, d, e" {
				t.Errorf("%s reports %+v", name, obstacle)
			}
		}
		c.start("c")
		c.write(1, 0)
	})
}

func TestRescueEndsTheWaitOfAProvisionalLeader(t *testing.T) {
	inCluster(t, "abcde", func(t *testing.T, c *testCluster) {
		c.strand()
		from, offline, lost := c.planRescue()
		if !lost || from != "a" || len(offline) != 3 {
			t.Fatalf("the plan says lost=%t from %q without %v", lost, from, offline)
		}
		if err := c.group(from).RescueLeaderless(t.Context(), c.server(from).node.Up); err != nil {
			t.Fatal(err)
		}
		c.write(1, 0)
	})
}
