package replica_test

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/testsize"
)

const rescued = "Restarted the group"

// othersThan returns the two other servers of a cluster of three.
func othersThan(name string) string { return strings.Replace("abc", name, "", 1) }

// releasesOthers reports whether the controller would let the leaving servers delete their replicas.
func (s *server) releasesOthers() bool {
	status := s.replica.Group().Status()
	return status.Leading && status.Settled && status.Unverified == nil
}

func (s *server) log(id storage.LogID) storage.LogInfo {
	logs, err := s.store.Logs(s.cluster.t.Context(), id, 1)
	s.cluster.check(err)
	return logs[0]
}

func (c *cluster) planRescue() (from string) {
	var states []consensus.ReplicaState
	for _, s := range c.running() {
		states = append(states, s.replica.Group().ReplicaState(s.node.Up))
	}
	from = recovery.Decide(states, recovery.Operator).From
	return from
}

func TestScaleDownRepairsTheRemainingReplicaFirst(t *testing.T) {
	for _, damaged := range []string{"a payload", "a message ID"} {
		t.Run(damaged, func(t *testing.T) {
			inCluster(t, "abc", func(t *testing.T, c *cluster) {
				c.logBytes = 16 << 10
				c.start("abc")
				c.check(c.converge().request(engine.Message{Subject: []byte("a"), ID: []byte("a message ID")}).Err)
				c.settle("a payload")
				want, last := c.follower().contents(), c.leader()
				c.damage(last.name, damaged)
				c.setMembers(last.name)
				c.await("the change", last.releasesOthers)
				c.crash("abc", faulty.LoseNothing())
				c.start(last.name)
				c.expectContents(want)
			})
		})
	}
}

func TestScaleDownWaitsForTheServerWithTheLastGoodCopy(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		want, last, good := c.settleMarks(), c.leader(), c.follower().name
		c.crash(good, faulty.LoseNothing())
		for _, s := range c.running() {
			c.damage(s.name, mark(0))
		}
		c.setMembers(last.name)
		time.Sleep(time.Minute)
		if last.releasesOthers() {
			t.Fatal("the last good copy may be deleted")
		}
		c.start(good)
		c.await("the change", last.releasesOthers)
		c.crash(othersThan(last.name), faulty.LoseNothing())
		c.expectContents(want)
	})
}

func TestRescueByAnOperatorFirstRepairsFromTheOtherReplicas(t *testing.T) {
	inCluster(t, "abcde", func(t *testing.T, c *cluster) {
		c.logBytes = 16 << 10
		c.start("abcde")
		c.settle(mark(0))
		want := c.server("b").contents()
		c.crash("cde", faulty.LoseNothing())
		time.Sleep(time.Minute)
		c.damage("a", mark(0))
		c.check(c.server("a").replica.Group().Rescue(t.Context()))
		c.setMembers("ab")
		c.expectContents(want)
	})
}

func TestReplicaThatDiffersKeepsItsMessagesUntilItsSourceHasReadThem(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		want, good := c.settleMarks(), c.follower()
		for name := range strings.SplitSeq(othersThan(good.name), "") {
			c.damage(name, mark(0))
		}
		good.replica.Group().Resync()
		c.expectContents(want)
	})
}

func TestDeletedFileThatIsStillOpenProvesNoCopy(t *testing.T) {
	for name, change := range map[string]func(*cluster){
		"scale-down": func(c *cluster) { c.setMembers(c.leader().name) },
		"catch-up":   func(c *cluster) { c.follower().replica.Group().Resync() },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, "abc", func(t *testing.T, c *cluster) {
				c.settleMarks()
				disk := c.leader().disk
				for file := range findOnDisk(disk, mark(0)) {
					if strings.Contains(file, "segments") {
						c.check(disk.Delete(file))
					}
				}
				change(c)
				c.converge()
				if c.Count("Replaced damaged messages") == 0 {
					t.Error("the leader has not repaired its copy")
				}
			})
		})
	}
}

// interruptCatchUp leaves one server running. It has had 150 messages and a consumer, and has copied others until a
// condition held. The two others have lost their disks.
func (c *cluster) interruptCatchUp(until func(*server) bool) *server {
	c.logBytes = 16 << 10
	c.settings.MaxMessages = 5000
	c.start("abc")
	leader := c.converge()
	leader.fill(150, 100)
	leader.addConsumer("c", engine.ConsumerSettings{})
	c.converge()
	behind := c.follower().name
	time.Sleep(time.Minute)
	c.crash(behind, faulty.LoseNothing())
	c.outrun(leader, 1500)
	c.net.SetLatency(func() time.Duration { return 20 * time.Millisecond })
	c.start(behind)
	for c.Count("Replica is catching up") == 0 || !until(c.server(behind)) {
		time.Sleep(5 * time.Millisecond)
	}
	c.net.Isolate(behind)
	for name := range strings.SplitSeq(othersThan(behind), "") {
		c.wipe(name)
	}
	c.net.HealAll()
	time.Sleep(10 * time.Second)
	return c.server(behind)
}

func TestUnfinishedCopyIsKeptWhenTheOthersAreLost(t *testing.T) {
	consumerLog := storage.LogID(append(streamID[:], 2))
	for phase, until := range map[string]func(*server) bool{
		"at its start":       func(*server) bool { return true },
		"among its messages": func(s *server) bool { return s.log(messageLog).Count > 150 },
		"at its consumers":   func(s *server) bool { return s.log(consumerLog).Count == 0 },
	} {
		for _, by := range []string{"an operator", "empty replacements"} {
			t.Run(phase+" by "+by, func(t *testing.T) {
				inCluster(t, "abc", func(t *testing.T, c *cluster) {
					s := c.interruptCatchUp(until)
					c.crash(s.name, faulty.LoseNothing())
					c.start(s.name)
					s = c.server(s.name)
					kept := s.log(messageLog).Count
					if from := c.planRescue(); from != s.name || kept < 150 {
						t.Fatalf("the plan names %q, and %s has %d messages", from, s.name, kept)
					}
					if by == "an operator" {
						c.check(s.replica.Group().Rescue(t.Context()))
					}
					c.start(othersThan(s.name))
					c.expectEqualContents(int(kept))
					c.expectWorkingStream(kept)
				})
			})
		}
	}
}

func TestUnfinishedCopyKeepsTheMessagesOfAConsumerThatItLacks(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.logBytes = 16 << 10
		c.settings.Retention = engine.Interest
		c.start("abc")
		leader, behind := c.converge(), c.follower().name
		time.Sleep(time.Minute)
		c.crash(behind, faulty.LoseNothing())
		leader.addConsumer("c", engine.ConsumerSettings{})
		c.outrun(leader, 1500)
		c.net.SetLatency(func() time.Duration { return 20 * time.Millisecond })
		c.start(behind)
		for c.server(behind).log(messageLog).Count == 0 {
			time.Sleep(5 * time.Millisecond)
		}
		c.net.Isolate(behind)
		for name := range strings.SplitSeq(othersThan(behind), "") {
			c.wipe(name)
		}
		c.net.HealAll()
		time.Sleep(10 * time.Second)
		kept := int(c.server(behind).log(messageLog).Count)
		c.start(othersThan(behind))
		if c.converge().stream().Consumer("c") != nil {
			t.Fatal("the copy has got as far as the consumer")
		}
		c.crash("abc", faulty.LoseNothing())
		c.start("abc")
		c.expectEqualContents(kept)
	})
}

// expectWorkingStream checks that the stream of interruptCatchUp has its settings, continues after last, and keeps the
// progress of its consumer.
func (c *cluster) expectWorkingStream(last uint64) {
	leader := c.converge()
	if seq := leader.publish("a", "next"); seq != last+1 || leader.stream().Settings().MaxMessages != 5000 {
		c.t.Errorf("message %d follows %d, with the settings %+v", seq, last, leader.stream().Settings())
	}
	for want := uint64(1); want <= 2; want++ {
		consumer := leader.stream().Consumer("c")
		deliveries, err := leader.fetch(consumer, 1)
		if len(deliveries) != 1 || deliveries[0].Seq != want {
			c.t.Fatalf("instead of message %d the consumer gets %+v: %v", want, deliveries, err)
		}
		c.check(leader.acknowledge(consumer, &deliveries[0]))
		c.crash("abc", faulty.LoseNothing())
		c.start("abc")
		leader = c.converge()
	}
}

func TestRescuePrefersAnUnfinishedCopyToAWholeOneWithLess(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.start("abc")
		c.converge().fill(10, 100)
		c.converge()
		c.crash("c", faulty.LoseNothing())
		c.leader().fill(300, 10<<10)
		c.net.SetLatency(func() time.Duration { return 20 * time.Millisecond })
		c.setMembers("abcd")
		c.start("d")
		for c.server("d").log(messageLog).Count == 0 {
			time.Sleep(5 * time.Millisecond)
		}
		c.net.Isolate("d")
		c.wipe("a")
		c.wipe("b")
		c.net.HealAll()
		c.start("c")
		time.Sleep(10 * time.Second)
		kept := c.server("d").log(messageLog).Count
		if from := c.planRescue(); from != "d" {
			t.Errorf("the plan names %q, although d has %d messages", from, kept)
		}
		c.start("ab")
		c.expectEqualContents(int(kept))
	})
}

func TestUnfinishedCopyKeepsTheMessagesThatItHasOnlyVotedFor(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *cluster) {
		c.start("ab")
		leader, follower := c.converge(), c.follower()
		leader.fill(10, 100)
		c.converge()
		c.net.SetLatency(func() time.Duration { return 20 * time.Millisecond })
		follower.replica.Group().Resync()
		for c.Count("Replica is catching up") == 0 {
			time.Sleep(time.Millisecond)
		}
		seq := leader.publish("a", "acknowledged")
		c.net.Isolate(follower.name)
		c.wipe(leader.name)
		c.net.HealAll()
		c.start(leader.name)
		if got := c.converge().contents()[seq]; got != "a acknowledged" || c.Count("Kept an unfinished copy") != 1 {
			t.Errorf("message %d is %q", seq, got)
		}
	})
}

// This is the history of simulation seed 64230001, with the source lost at each step of the repairs.
func TestDamagedReplicasElectALeaderWheneverTheirSourceComesBackEmpty(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		want := c.settleMarks()
		c.net.SetLatency(func() time.Duration { return 10 * time.Millisecond })
		c.crash("abc", faulty.LoseNothing())
		c.damage("a", mark(0))
		c.damage("c", mark(1))
		disks, incarnations, stores := maps.Clone(c.disks), maps.Clone(c.incarnations), maps.Clone(c.stores)
		step := testsize.ForRace(20*time.Millisecond, 80*time.Millisecond)
		for delay := 5 * time.Millisecond; delay < 300*time.Millisecond; delay += step {
			for name, disk := range disks {
				c.disks[name] = disk.Crash(faulty.LoseNothing())
			}
			c.incarnations = maps.Clone(incarnations)
			c.stores = maps.Clone(stores)
			c.net.Cut("a", "c") // so that b is their only source
			c.net.Cut("c", "a")
			c.start("abc")
			time.Sleep(delay)
			c.wipe("b")
			time.Sleep(10 * time.Second)
			c.net.HealAll()
			c.start("b")
			c.expectContents(want)
			if c.Count(rescued) > 0 {
				t.Fatalf("the loss of the source after %v needed a rescue", delay)
			}
			c.crash("abc", faulty.LoseNothing())
		}
	})
}

func TestReplicasThatCouldNotBeLoadedNeedNoCopyOnceTheyCan(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		want := c.settleMarks()
		c.crash("abc", faulty.LoseNothing())
		for _, name := range []string{"a", "b", "c"} {
			c.damage(name, mark(0))
			c.start(name)
			time.Sleep(time.Second)
			c.crash(name, faulty.LoseNothing())
			c.damage(name, "q"+mark(0)[1:]) // flips the bit back
		}
		c.start("abc")
		c.expectContents(want)
	})
}

func TestReplicaIsLoadedAgainAfterAnOutageOfItsStore(t *testing.T) {
	inCluster(t, "a", func(t *testing.T, c *cluster) {
		c.logBytes = 16 << 10
		c.start("a")
		c.settle(mark(0))
		s := c.leader()
		want := s.contents()
		c.check(s.replica.Close(t.Context()))
		s.unreadable.Store(true)
		err := s.openReplica()
		time.Sleep(10 * time.Second)
		s.unreadable.Store(false)
		if err != nil { // the controller tries again
			c.check(s.openReplica())
		}
		c.expectContents(want)
	})
}

// outageStores fails the reads of messages while a server's unreadable is set.
type outageStores struct {
	engine.Stores
	server *server
}

func (o outageStores) Open(ctx context.Context, name string) (engine.Session, error) {
	session, err := o.Stores.Open(ctx, name)
	session.Store = outageStore{session.Store, o.server}
	return session, err
}

type outageStore struct {
	storage.Store
	server *server
}

func (o outageStore) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	if q.Log == messageLog && o.server.unreadable.Load() {
		return errors.New("input/output error")
	}
	return o.Store.Read(ctx, q, f)
}
