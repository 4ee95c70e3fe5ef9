package replica_test

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/replica"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// expectEqualContents checks that all running servers return the leader's messages, and that there are so many.
func (c *cluster) expectEqualContents(messages int) {
	c.t.Helper()
	want := c.converge().contents()
	if len(want) != messages {
		c.t.Errorf("the leader has %d messages, want %d", len(want), messages)
	}
	for _, s := range c.running() {
		if got := s.contents(); !maps.Equal(got, want) {
			c.t.Errorf("the %d messages of %s differ from the leader's %d", len(got), s.name, len(want))
		}
	}
}

func TestServersMayUseDifferentDriversAndKeys(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.inMemory, c.sealed = "b", "bc"
		c.start("abc")
		for _, next := range []string{"b", "c", "a"} {
			leader := c.converge()
			leader.fill(10, 20)
			leader.addConsumer("made before "+next, engine.ConsumerSettings{})
			c.converge()
			c.check(leader.replica.Transfer(t.Context(), next))
		}
		c.expectEqualContents(30)
		if n := len(c.follower().stream().Consumers()); n != 3 {
			t.Errorf("a follower has %d consumers, want 3", n)
		}
	})
}

func TestRetryAfterFailoverIsADuplicate(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.start("abc")
		m := message("a", "once")
		m.ID = []byte("id")
		old := c.leader()
		c.check(old.request(m).Err)
		c.crash(old.name, faulty.LoseUnsynced())
		if got := c.leader().request(m); got != (engine.Outcome{Seq: 1, Duplicate: true}) {
			t.Errorf("the retry has the outcome %+v", got)
		}
	})
}

func TestFollowerRefusesChanges(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.start("abc")
		leader, ctx := c.leader(), t.Context()
		leader.publish("a", "1")
		deliveries, err := leader.fetch(leader.addConsumer("c", engine.ConsumerSettings{}), 1)
		c.check(err)
		c.converge()
		f := c.follower()
		s, consumer := f.stream(), f.stream().Consumer("c")
		_, purgeErr := s.Purge(ctx, engine.Purge{})
		_, addErr := s.AddConsumer(ctx, "d", engine.ConsumerSettings{Volatile: true}, nil)
		_, fetchErr := f.fetch(consumer, 1)
		consumer.Return([]uint64{1})
		consumer.RedeliverPending()
		for name, err := range map[string]error{
			"append": f.request(message("a", "2")).Err, "remove": s.Remove(ctx, 1, false), "purge": purgeErr,
			"update": s.Update(ctx, s.Settings(), nil), "add consumer": addErr, "fetch": fetchErr,
			"delete consumer": consumer.Delete(ctx), "ack": f.acknowledge(consumer, &deliveries[0]),
		} {
			if !errors.Is(err, engine.ErrFollowing) || errors.Is(err, engine.ErrUnknown) {
				t.Errorf("%s: %v", name, err)
			}
		}
		leader.publish("a", "3")
		c.expectEqualContents(2)
	})
}

func TestIsolatedLeaderGivesNoVerdict(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.start("abc")
		old := c.converge()
		old.publish("key", "1")
		c.net.Isolate(old.name)
		stale := message("key", "2")
		stale.Expect = engine.Expect{Which: engine.ExpectLastOfSubject, LastOfSubject: 7}
		rejected := old.send(stale)
		accepted := old.send(message("key", "never committed"))
		for _, answer := range []<-chan engine.Outcome{rejected, accepted} {
			if err := (<-answer).Err; !errors.Is(err, engine.ErrUnknown) || errors.Is(err, engine.ErrFollowing) {
				t.Errorf("the isolated leader answered: %v", err)
			}
		}
		c.await("the old leader to resign", func() bool { return !old.serving.Load() })
		c.leader().publish("key", "3")
		c.net.HealAll()
		c.expectEqualContents(2)
		if got := old.contents()[2]; got != "key 3" {
			t.Errorf("message 2 is %q", got)
		}
	})
}

func TestLeaseCoversRejectionsButNotOtherConfirmations(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.net.SetLatency(func() time.Duration { return 100 * time.Microsecond })
		c.start("abc")
		leader := c.converge()
		leader.publish("key", "1")
		time.Sleep(5 * time.Second) // the followers end their probation
		reject := func() (time.Duration, error) {
			stale, start := message("key", "2"), time.Now()
			stale.Expect = engine.Expect{Which: engine.ExpectLastOfSubject, LastOfSubject: 7}
			err := leader.request(stale).Err
			return time.Since(start), err
		}
		var rejection *engine.LastSequenceError
		for i := range 3 {
			if took, err := reject(); !errors.As(err, &rejection) || (took > 0) != (i == 0) {
				t.Errorf("rejection %d took %v: %v", i, took, err)
			}
		}
		start := time.Now()
		if err := leader.stream().ConfirmLeadership(t.Context()); err != nil || time.Since(start) == 0 {
			t.Errorf("a confirmation took %v: %v", time.Since(start), err)
		}
		c.net.Isolate(leader.name)
		time.Sleep(2 * time.Millisecond)
		if _, err := reject(); !errors.Is(err, engine.ErrUnknown) {
			t.Errorf("after its lease, the isolated leader answered: %v", err)
		}
	})
}

func TestDeliveriesSurviveFailover(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.settings.Retention = engine.WorkQueue
		c.start("abc")
		old := c.leader()
		old.fill(3, 10)
		consumer := old.addConsumer("c", engine.ConsumerSettings{AckWait: time.Minute})
		first, err := old.fetch(consumer, 1)
		c.check(err)
		c.check(old.acknowledge(consumer, &first[0]))
		_, err = old.fetch(consumer, 1)
		c.check(err)
		c.crash(old.name, faulty.LoseUnsynced())

		next := c.leader()
		time.Sleep(time.Minute)
		got, err := next.fetch(next.stream().Consumer("c"), 3)
		c.check(err)
		if len(got) != 2 || got[0].Seq != 2 || got[0].Attempts != 2 || got[0].Position != 3 || got[1].Seq != 3 {
			t.Errorf("after the failover, the deliveries are %+v", got)
		}
		if n := next.stream().State().Messages; n != 2 {
			t.Errorf("the work queue has %d messages, want 2", n)
		}
	})
}

func TestTransferKeepsUnconfirmedAcknowledgements(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.start("abc")
		old := c.converge()
		old.publish("a", "1")
		consumer := old.addConsumer("c", engine.ConsumerSettings{})
		volatile := old.addConsumer("v", engine.ConsumerSettings{Volatile: true})
		_, err := old.fetch(consumer, 1)
		c.check(err)
		consumer.Acknowledge(engine.Acknowledgement{Seq: 1}, nil)
		c.check(old.replica.Transfer(t.Context(), ""))
		if state := c.converge().stream().Consumer("c").State(); state.Floor.Stream != 1 || state.Pending != 0 {
			t.Errorf("the new leader's consumer has the state %+v", state)
		}
		if _, err := old.fetch(volatile, 1); !errors.Is(err, engine.ErrConsumerGone) {
			t.Errorf("fetching from the volatile consumer: %v", err)
		}
	})
}

func TestOnlyTheLeaderExpiresMessages(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.settings.Expiring, c.settings.Marker = true, time.Hour
		c.start("abc")
		m := message("a", "short-lived")
		m.TTL = 10 * time.Second
		c.check(c.leader().request(m).Err)
		c.converge()
		last := c.follower()
		c.crash("abc", faulty.LoseNothing())
		c.start(last.name)
		time.Sleep(time.Minute)
		if got := c.server(last.name).contents(); len(got) > 0 && got[1] == "" {
			t.Errorf("without a leader, the stream has %v", got)
		}
		for _, name := range c.wanted {
			if name != last.name {
				c.start(name)
			}
		}
		if e := <-c.leader().events; e.Kind != engine.Marked {
			t.Errorf("the leader reported %+v, want a delete marker", e)
		}
		c.expectEqualContents(1)
	})
}

func TestFollowerServesReads(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.start("abc")
		leader, follower := c.converge(), c.follower()
		other := c.running()[2]
		if other == leader {
			other = c.running()[1]
		}
		c.crash(other.name, faulty.LoseNothing()) // so every commit needs the follower
		for i := range uint64(20) {
			leader.publish("key", "value")
			c.check(follower.replica.WaitReadable(t.Context()))
			if r, err := follower.get(engine.Lookup{Select: engine.Latest, Filters: []string{"key"}}); r.Seq != i+1 {
				t.Fatalf("the follower returned message %d, want %d: %v", r.Seq, i+1, err)
			}
		}
		if got, want := follower.size.Load(), int64(leader.stream().State().Bytes); got != want {
			t.Errorf("the follower reported %d bytes, want %d", got, want)
		}
		before := follower.changes.Load()
		c.check(leader.stream().Update(t.Context(), leader.stream().Settings(), []byte("changed")))
		c.await("the follower to report the update", func() bool {
			return follower.changes.Load() > before && string(follower.stream().Config()) == "changed"
		})
		c.net.Isolate(follower.name)
		c.await("the follower to refuse reads", func() bool {
			return errors.Is(follower.replica.WaitReadable(t.Context()), replica.ErrNotCurrent)
		})
	})
}

func TestFoundersWithDifferentSettingsConverge(t *testing.T) {
	inCluster(t, "abc", func(_ *testing.T, c *cluster) {
		c.start("ab")
		c.settings.MaxMessages = 5
		c.start("c")
		c.expectEqualContents(0)
	})
}

func TestLargeAppendIsSplitIntoSteps(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.inMemory = "abc"
		c.start("abc")
		leader := c.converge()
		before := leader.replica.Group().Status().Applied
		leader.fill(40, 100<<10)
		if entries := leader.replica.Group().Status().Applied - before; entries < 4 {
			t.Errorf("4 MB took %d entries", entries)
		}
		c.expectEqualContents(40)
	})
}

func TestEveryLeaderAppliesTheSmallestLimits(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.limits = map[string]storage.Limits{"c": {Subject: 100}, "d": {Header: 10}}
		c.start("abc")
		expectRefusal := func(m engine.Message) {
			t.Helper()
			if err := c.leader().request(m).Err; !errors.Is(err, storage.ErrTooLarge) {
				t.Errorf("%s answered: %v", c.leader().name, err)
			}
		}
		time.Sleep(time.Second)
		longSubject := message(strings.Repeat("a", 101), "")
		expectRefusal(longSubject)
		c.setMembers("abd")
		c.start("d")
		c.converge()
		c.crash("abcd", faulty.LoseUnsynced())
		c.start("ab")
		expectRefusal(longSubject)
		expectRefusal(engine.Message{Subject: []byte("a"), Header: make([]byte, 11)})
	})
}

func TestStoreWithSmallBatchesKeepsUp(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		small := storage.Limits{Batch: 4 << 20, Record: 2 << 20}
		c.inMemory, c.limits = "abc", map[string]storage.Limits{"a": small, "b": small}
		c.start("abc")
		leader := c.converge()
		var answers []<-chan engine.Outcome
		for _, size := range []int{500, 1300, 500, 1900, 900, 900, 900, 900, 500, 1300, 1300, 500, 1300} {
			answers = append(answers, leader.send(engine.Message{Subject: []byte("a"), Body: make([]byte, size<<10)}))
		}
		for _, answer := range answers {
			if err := (<-answer).Err; errors.Is(err, engine.ErrStopped) { // only the largest message is too large
				t.Error(err)
			}
		}
		if c.expectEqualContents(len(answers) - 1); c.Count("has stopped") > 0 {
			t.Error("a store refused a write")
		}
	})
}

// The snapshot of a large duplicate window takes several steps.
func TestLargeDuplicateWindowIsReplicated(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		const ids = 60_000
		c.inMemory, c.settings.MaxMessages, c.settings.Duplicates = "abc", 10, time.Minute
		c.start("abc")
		withID := func(n int) engine.Message { return engine.Message{Subject: []byte("a"), ID: fmt.Append(nil, n)} }
		metadataLog := func(s *server) storage.LogState {
			logs, err := s.store.Logs(t.Context(), storage.LogID(append(streamID[:], 3)), 1)
			c.check(err)
			return logs[0].LogState
		}
		batch := make([]engine.Message, ids)
		for i := range batch {
			batch[i] = withID(i)
		}
		c.check(c.converge().request(batch...).Err)
		if log := metadataLog(c.converge()); log.First == 1 || log.Count < 2 {
			t.Fatalf("the metadata log is %+v, want a snapshot in parts", log)
		}
		wiped := c.follower().name
		c.wipe(wiped)
		c.start(wiped)
		c.check(c.converge().replica.Transfer(t.Context(), wiped))
		for _, n := range []int{0, ids - 1} {
			if got := c.leader().request(withID(n)); !got.Duplicate || got.Seq != uint64(n+1) {
				t.Errorf("repeating ID %d has the outcome %+v", n, got)
			}
		}
		time.Sleep(c.settings.Duplicates + time.Minute)
		c.converge()
		for _, s := range c.running() {
			if log := metadataLog(s); log.Bytes > 1000 {
				t.Errorf("%s keeps %d bytes of expired IDs", s.name, log.Bytes)
			}
		}
	})
}

func TestMemoryStreamSurvivesARollingRestart(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.inMemory = "abc"
		c.start("abc")
		c.leader().addConsumer("c", engine.ConsumerSettings{})
		for _, name := range c.wanted {
			c.converge().fill(10, 10)
			c.crash(name, faulty.LoseNothing())
			c.start(name)
		}
		c.expectEqualContents(30)

		c.crash("abc", faulty.LoseNothing())
		c.start("abc")
		c.converge().publish("a", "after losing everything")
		c.expectEqualContents(1)
		if got := string(c.leader().stream().Config()); got != "config" {
			t.Errorf("the new stream has the configuration %q", got)
		}
	})
}

func TestLocalStreamIsScaledUpAndDown(t *testing.T) {
	inCluster(t, "a", func(t *testing.T, c *cluster) {
		ctx := t.Context()
		a, err := c.boot("a")
		c.check(err)
		local, err := a.engine.CreateWithID(ctx, streamID, streamName,
			engine.Settings{Store: a.storeName(), Created: time.Unix(1, 0)}, nil, a)
		c.check(err)
		appendLocally := func() {
			answer := make(chan engine.Outcome, 1)
			local.Append(&engine.Batch{Messages: []engine.Message{{Subject: []byte("a"), Tag: answer}}})
			c.check((<-answer).Err)
		}
		consumer, err := local.AddConsumer(ctx, "c", engine.ConsumerSettings{Volatile: true}, nil)
		c.check(err)
		c.check(consumer.Update(ctx, engine.ConsumerSettings{}, nil))
		for round := 1; round <= 2; round++ {
			appendLocally()
			c.lineage++
			c.check(a.openReplica())
			c.setMembers("abc")
			c.start("bc")
			c.converge().publish("a", "replicated")
			c.expectEqualContents(2 * round)
			if c.server("c").stream().Consumer("c") == nil {
				t.Error("the consumer was not copied")
			}
			if _, err := a.replica.Localize(ctx); !errors.Is(err, replica.ErrNotAlone) {
				t.Errorf("localizing one of three replicas: %v", err)
			}

			c.setMembers("a")
			c.converge()
			c.check(c.server("b").replica.Leave(ctx)) // c keeps its outdated replica
			if stored := c.server("b").engine.Replicas(); len(stored) > 0 {
				t.Errorf("b still lists %v", stored)
			}
			c.crash("bc", faulty.LoseNothing())
			local, err = a.replica.Localize(ctx)
			c.check(err)
			local.Adopt(a)
		}
		appendLocally()
		c.crash("a", faulty.LoseUnsynced())
		a, err = c.boot("a")
		c.check(err)
		defer a.shutDown()
		found := a.engine.Recovered()
		if len(found) != 1 || found[0].State().Messages != 5 || len(a.engine.Replicas()) > 0 {
			t.Errorf("after a restart there are the streams %v and the replicas %v", found, a.engine.Replicas())
		}
	})
}

func TestDeleteLeavesNothingInTheStore(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.start("abc")
		c.leader().fill(5000, 10) // enough for checkpoints
		c.leader().addConsumer("c", engine.ConsumerSettings{})
		time.Sleep(2 * time.Second) // for a state check
		c.converge()
		c.crash("c", faulty.LoseNothing())
		unstarted, err := c.boot("c")
		c.check(err)
		defer unstarted.shutDown()
		want := engine.StoredReplica{ID: streamID, Name: streamName, Store: unstarted.storeName()}
		got := unstarted.engine.Replicas()
		if len(got) != 1 || got[0] != want || len(unstarted.engine.Recovered()) > 0 {
			t.Fatalf("the engine lists the replicas %v and the streams %v", got, unstarted.engine.Recovered())
		}
		unstarted.replica, err = replica.Open(t.Context(), replica.Options{
			Engine: unstarted.engine, Node: unstarted.node, ID: consensus.GroupID(want.ID), Name: want.Name,
			Settings: engine.Settings{Store: want.Store},
		})
		c.check(err)
		for _, s := range append(c.running(), unstarted) {
			c.check(s.replica.Delete(t.Context()))
			session, _ := s.store.Session()
			logs, _ := session.Logs(t.Context(), [16]byte{}, 10)
			documents, _ := session.Documents(t.Context(), nil, nil, 10)
			if len(logs) > 0 || len(documents) != 1 || string(documents[0].Key) != "trellis.incarnation" {
				t.Errorf("%s keeps the logs %v and the documents %v", s.name, logs, documents)
			}
		}
	})
}
