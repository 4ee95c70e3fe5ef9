package engine_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/checkpoint"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func withID(id string) func(*engine.Message) { return func(m *engine.Message) { m.ID = []byte(id) } }

func (h *fixture) try(subject string, change func(*engine.Message)) engine.Outcome {
	return h.frontend.tryPublish(h.stream, subject, "body of "+subject, change)
}

// changeAtRandom makes one of the requests that a client can make.
func changeAtRandom(s *server, random *rand.Rand) {
	ctx, state := s.Context(), s.stream.State()
	subject := fmt.Sprint("s.", random.IntN(4))
	name := fmt.Sprint("c", random.IntN(2))
	c := s.stream.Consumer(name)
	switch n := random.IntN(16); {
	case n < 7:
		must(s, s.try(subject, func(m *engine.Message) {
			m.ID = fmt.Append(nil, random.IntN(30))
			m.TTL = time.Duration(random.IntN(3)) * 5 * time.Second
			m.Bookmark = &engine.SourceOffset{Name: "source", Seq: state.Last + 1, Identity: fmt.Sprint(random.Int())}
			if random.IntN(8) == 0 {
				m.Rollup = engine.RollupOfSubject
			}
		}).Err)
	case n == 7:
		err := s.stream.Remove(ctx, state.First+random.Uint64N(4), random.IntN(2) == 0)
		if !errors.Is(err, engine.ErrNotFound) {
			must(s, err)
		}
	case n == 8:
		_, err := s.stream.Purge(ctx, engine.Purge{Filter: []string{"", subject}[random.IntN(2)], Keep: 3})
		must(s, err)
	case n == 9:
		settings := s.stream.Settings()
		settings.MaxMessages = int64(random.IntN(3) * 8)
		must(s, s.stream.Update(ctx, settings, fmt.Append(nil, random.Int())))
	case c == nil:
		s.consumer(name, engine.ConsumerSettings{AckWait: time.Hour})
	case n == 10 && random.IntN(2) == 0:
		must(s, c.Delete(ctx))
	case n == 10:
		must(s, c.Update(ctx, engine.ConsumerSettings{AckWait: time.Hour, MaxPending: 5 + random.IntN(5)}, nil))
	default:
		for _, d := range s.fetch(c, 2).Deliveries {
			if random.IntN(3) > 0 {
				s.ack(c, engine.Ack, d.Seq)
			}
		}
	}
}

func TestReplicasStayEqualThroughElectionsRestartsAndCopies(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testsize.Pick(6, 300)) {
		subtest(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			settings := engine.Settings{Retention: engine.Retention(seed % 3), Duplicates: time.Minute, Expiring: true}
			g, members := newGroup(t, settings, 3)
			for range 30 {
				leader, m := g.leader.Load(), members[random.IntN(len(members))]
				work := func() error {
					changeAtRandom(leader.server, random)
					return nil
				}
				m.cutOff.Store(m != leader)
				for range 4 {
					must(t, work())
				}
				switch n := random.IntN(4); {
				case m == leader:
					leader.elapse(4 * time.Second)
				case n == 0:
					m.restart()
				case n == 1:
					must(t, m.catchUp(&copySource{from: leader, before: work}))
				default:
					m.resume()
					g.elect(m)
				}
				g.wantEqual()
			}
			for _, m := range members {
				want(t, "unusable checkpoints", m.log.count(checkpoint.ErrMismatch.Error()), 0)
			}
		})
	}
}

func TestFollowerServesReadsAndRefusesChanges(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx := t.Context()
		_, members := newGroup(t, engine.Settings{}, 2)
		leader, follower := members[0], members[1]
		leader.publish("a", "b")
		leader.expect(leader.consumer("c", engine.ConsumerSettings{}), 1, 1)
		synctest.Wait()
		s, c := follower.stream, follower.stream.Consumer("c")
		before := s.Digest()
		want(t, "messages", messagesOf(t, s), "1:a 2:b")
		want(t, "reported size", follower.size.Load(), s.State().Bytes)
		want(t, "remaining", c.State().Remaining, 1)
		_, purgeErr := s.Purge(ctx, engine.Purge{})
		_, addErr := s.AddConsumer(ctx, "d", engine.ConsumerSettings{}, nil)
		_, offsetErr := s.SourceOffset(ctx, "source")
		_, declareErr := s.DeclareLost(ctx, engine.Declaration{})
		for i, err := range []error{
			follower.try("c", nil).Err, s.Remove(ctx, 1, false), purgeErr, addErr, offsetErr, declareErr,
			s.Update(ctx, engine.Settings{}, nil), s.Skip(ctx, 9), s.RemoveRange(1, 1), s.Advance(2, 3, 0),
			s.SetSourceOffsets(ctx, nil), s.Barrier(ctx), s.ConfirmLeadership(ctx), s.Refusing(),
			c.Fetch(ctx, 1, new(engine.Page)), c.Reset(ctx, 1), c.Delete(ctx),
			c.Update(ctx, engine.ConsumerSettings{}, nil),
		} {
			if !errors.Is(err, engine.ErrFollowing) {
				t.Errorf("request %d: %v", i, err)
			}
		}
		want(t, "ack is ahead", c.Acknowledge(engine.Acknowledgement{Seq: 1, Position: 1}, nil).Ahead, true)
		c.AcknowledgeOnly(engine.Acknowledgement{Seq: 1})
		c.AcknowledgeBelow(2, nil)
		c.Return([]uint64{1})
		c.RedeliverPending()
		want(t, "digest", s.Digest(), before)

		must(t, leader.stream.Remove(ctx, 2, false))
		synctest.Wait()
		want(t, "reported size", follower.size.Load(), s.State().Bytes)
		want(t, "remaining", c.State().Remaining, 0)
	})
}

func TestNewLeaderContinuesWhereTheOldOneStopped(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := newGroup(t, engine.Settings{Duplicates: time.Minute, MaxAge: time.Minute}, 2)
		old, successor := members[0], members[1]
		old.try("a", withID("first"))
		old.try("b", withID("second"))
		c := old.consumer("c", engine.ConsumerSettings{AckWait: 5 * time.Second})
		old.consumer("volatile", engine.ConsumerSettings{Volatile: true})
		old.expect(c, 2, 1, 2)
		deliveredAt := g.clock.Now().UnixNano()
		old.elapse(time.Second)
		old.ack(c, engine.Ack, 2)
		g.elect(successor)
		want(t, "consumers of the old leader", len(old.stream.Consumers()), 1)

		c = successor.stream.Consumer("c")
		want(t, "activity", c.Activity(), engine.Activity{DeliveredAt: deliveredAt, AckedAt: g.clock.Now().UnixNano()})
		want(t, "duplicate", successor.try("a", withID("first")), engine.Outcome{Seq: 1, Duplicate: true})
		must(t, successor.try("c", expecting(engine.Expect{Which: engine.ExpectLastID, LastID: []byte("second")})).Err)
		successor.expect(c, 9, 3)
		successor.elapse(4500 * time.Millisecond)
		successor.expect(c, 9, 1)
		successor.elapse(time.Minute)
		g.wantEqual()
		want(t, "messages after their age limit", old.contents(), "")
	})
}

func TestFoundersTakeTheSettingsOfTheirFirstLeader(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, _ := newGroup(t, engine.Settings{FirstSequence: 7}, 0)
		for i := range int64(2) {
			g.newMember().attach(func(o *engine.ReplicaOptions) {
				o.Founder = true
				o.Settings.MaxMessages = 10 + i
			})
		}
		g.elect(g.members[1])
		g.wantEqual()
		want(t, "limit", g.members[0].stream.Settings().MaxMessages, 11)
		want(t, "first sequence", g.members[1].try("a", nil).Seq, 7)
	})
}

func TestUncommittedChangesLeaveNoTraceInAFormerLeader(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ refusal, reported error }{
		"certain to fail": {engine.ErrFollowing, engine.ErrFollowing},
		"in doubt":        {errUnreachable, engine.ErrUnknown},
	} {
		subtest(t, name, func(t *testing.T) {
			g, members := newGroup(t, engine.Settings{Duplicates: time.Minute}, 2)
			old := members[0]
			old.publish("a")
			g.refuse(test.refusal)
			err := old.try("b", withID("b")).Err
			wantError(t, err, test.reported)
			want(t, "may be retried elsewhere", errors.Is(err, engine.ErrFollowing),
				test.reported == engine.ErrFollowing)
			synctest.Wait()
			wantError(t, old.try("b", nil).Err, engine.ErrFollowing)
			wantError(t, old.r().Lead(), engine.ErrIncomplete)
			_, _, err = old.r().Follow(nil)
			wantError(t, err, engine.ErrIncomplete)
			wantError(t, g.join().catchUp(&copySource{from: old}), engine.ErrIncomplete)
			g.accept()
			g.elect(members[1])
			want(t, "reported size", old.size.Load(), old.stream.State().Bytes)
			g.wantEqual()
			g.elect(old)
			want(t, "sequence of the retry", old.try("c", withID("b")).Seq, 2)
			want(t, "messages", members[1].contents(), "1:a 2:c")
		})
	}
}

func TestResigningLeaderForgetsWhatItHasNotSubmitted(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*engine.Consumer){
		"acknowledgement": func(c *engine.Consumer) { c.Acknowledge(engine.Acknowledgement{Seq: 1, Position: 1}, nil) },
		"removal":         func(c *engine.Consumer) { _ = c.Stream().RemoveRange(2, 2) },
	} {
		subtest(t, name, func(t *testing.T) {
			g, members := newGroup(t, engine.Settings{}, 2)
			old := members[0]
			old.publish("a", "b")
			c := old.consumer("c", engine.ConsumerSettings{})
			old.expect(c, 1, 1)
			change(c)
			g.elect(members[1])
			g.wantEqual()
			want(t, "pending", old.stream.Consumer("c").State().Pending, 1)
			want(t, "messages", messagesOf(t, old.stream), "1:a 2:b")
			members[1].ack(members[1].stream.Consumer("c"), engine.Ack, 1)
			g.wantEqual()
		})
	}
}

func TestDeliveryIsCommittedBeforeAClientSeesIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := newGroup(t, engine.Settings{}, 2)
		leader := members[0]
		leader.publish("a", "b", "c")
		c := leader.consumer("c", engine.ConsumerSettings{})
		unacknowledged := leader.consumer("none", engine.ConsumerSettings{Ack: engine.AckNone})
		volatile := leader.consumer("volatile", engine.ConsumerSettings{Volatile: true})
		page := engine.Page{Pipelined: true}
		g.exclusively(func() { // nothing is committed meanwhile
			leader.expect(unacknowledged, 1, 1)
			leader.expect(volatile, 1, 1)
			must(t, c.Fetch(t.Context(), 1, &page))
		})
		if commit := page.Commit(); commit != nil {
			must(t, <-commit)
		}
		want(t, "delivered on the follower", members[1].stream.Consumer("c").State().Delivered, "{1 1}")

		g.refuse(errUnreachable)
		page = engine.Page{}
		wantError(t, c.Fetch(t.Context(), 1, &page), engine.ErrUnknown)
		want(t, "deliveries", len(page.Deliveries), 0)
		must(t, leader.r().Resign(t.Context()))
	})
}

func TestOnlyLargeMessagesThatWaitForACommitAreReadInLargePages(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, members := newGroup(t, engine.Settings{}, 2)
		leader := members[0]
		asked := func(name string, settings engine.ConsumerSettings) int64 {
			leader.expect(leader.consumer(name, settings), 1, 1)
			return leader.disks.askedBytes.Load()
		}
		leader.publish("a")
		want(t, "small messages", asked("small", engine.ConsumerSettings{}), 0)
		must(t, leader.frontend.tryPublish(leader.stream, "a", strings.Repeat("x", 64<<10), nil).Err)
		leader.elapse(time.Second) // empties the tail cache
		want(t, "large messages", asked("large", engine.ConsumerSettings{}), 1<<20)
		want(t, "without a commit", asked("none", engine.ConsumerSettings{Ack: engine.AckNone}), 0)
	})
}

func TestAnswersThatStoreNothingNeedALeaseOrAConfirmation(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := newGroup(t, engine.Settings{}, 1)
		leader := members[0]
		leader.publish("a")
		stale := expecting(engine.Expect{Which: engine.ExpectLast, Last: 9})
		batches := len(g.log)
		want(t, "rejection", leader.try("a", stale).Err, "wrong last sequence: 1")
		want(t, "confirmations", g.confirmed.Load(), 1)
		g.leased.Store(true)
		want(t, "rejection", leader.try("a", stale).Err, "wrong last sequence: 1")
		must(t, leader.stream.Barrier(t.Context()))
		want(t, "confirmations with a lease", g.confirmed.Load(), 1)
		must(t, leader.stream.ConfirmLeadership(t.Context()))
		want(t, "confirmations after a linearizable read", g.confirmed.Load(), 2)
		want(t, "batches", len(g.log), batches)

		g.leased.Store(false)
		g.refuse(engine.ErrFollowing)
		wantError(t, leader.try("a", stale).Err, engine.ErrFollowing)
		must(t, leader.r().Resign(t.Context()))
	})
}

func TestLeaderWithoutConfirmationsProposesABatchInstead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, _ := newGroup(t, engine.Settings{}, 0)
		m := g.newMember()
		m.attach(func(o *engine.ReplicaOptions) { o.Founder, o.Confirm, o.Leased = true, nil, nil })
		g.elect(m)
		batches := len(g.log)
		m.try("a", expecting(engine.Expect{Which: engine.ExpectLast, Last: 9}))
		want(t, "new batches", len(g.log)-batches, 1)
		want(t, "operations", len(g.log[batches]), 1)
	})
}

func TestFollowerRefusesABatchThatDoesNotFit(t *testing.T) {
	t.Parallel()
	appendTo := func(log storage.LogID, seq uint64) storage.Op {
		return storage.Op{Kind: storage.Append, Log: log, Records: []storage.Record{{Seq: seq, Payload: []byte{0xff}}}}
	}
	for name, op := range map[string]func(layout.StreamID) storage.Op{
		"old message":  func(id layout.StreamID) storage.Op { return appendTo(id.Log(layout.Messages), 1) },
		"huge message": func(id layout.StreamID) storage.Op { return appendTo(id.Log(layout.Messages), 1<<63-1) },
		"other stream": func(layout.StreamID) storage.Op { return appendTo(layout.StreamID{}.Log(layout.Messages), 2) },
		"private log": func(id layout.StreamID) storage.Op {
			return storeio.TruncateBefore(id.Log(layout.Checkpoints), 2)
		},
		"bad metadata": func(id layout.StreamID) storage.Op { return appendTo(id.Log(layout.Metadata), 9) },
		"huge truncation": func(id layout.StreamID) storage.Op {
			return storeio.TruncateBefore(id.Log(layout.Messages), 1<<63-1)
		},
		"dropped log": func(id layout.StreamID) storage.Op {
			return storage.Op{Kind: storage.Drop, Log: id.Log(1)}
		},
		"foreign document": func(id layout.StreamID) storage.Op { return storeio.PutDocument(id.MoveKey(), nil, 1) },
		"deleted stream":   func(id layout.StreamID) storage.Op { return storeio.DeleteDocument(id.ReplicaKey()) },
		"deleted check":    func(id layout.StreamID) storage.Op { return storeio.DeleteDocument(id.CheckKey()) },
		"bad check":        func(id layout.StreamID) storage.Op { return storeio.PutDocument(id.CheckKey(), nil, 9) },
		"bad consumer": func(id layout.StreamID) storage.Op {
			return storeio.PutDocument(id.ConsumerKey("c"), nil, 1)
		},
	} {
		subtest(t, name, func(t *testing.T) {
			g, members := newGroup(t, engine.Settings{}, 2)
			leader, follower := members[0], members[1]
			leader.publish("a")
			if _, _, err := leader.r().Follow(nil); err == nil {
				t.Error("a leader follows")
			}
			_, _, err := follower.r().Follow([]storage.Op{op(g.id)})
			wantError(t, err, engine.ErrIncomplete)
			wantError(t, follower.r().Incomplete(), err)
			wantError(t, follower.r().Lead(), err)
			wantError(t, follower.r().Resign(t.Context()), err)
			must(t, follower.catchUp(&copySource{from: leader}))
			g.wantEqual()
		})
	}
}

func TestFollowerThatHasDriftedFailsTheNextCheck(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*member){
		"missed removal":         func(m *member) { must(m, m.stream.Remove(m.Context(), 2, false)) },
		"missed acknowledgement": func(m *member) { m.ack(m.stream.Consumer("c"), engine.Ack, 1) },
	} {
		subtest(t, name, func(t *testing.T) {
			g, members := newGroup(t, engine.Settings{}, 2)
			leader, follower := members[0], members[1]
			leader.publish("a", "b", "c")
			leader.expect(leader.consumer("c", engine.ConsumerSettings{}), 1, 1)
			leader.elapse(11 * time.Second)
			g.wantEqual()
			follower.cutOff.Store(true)
			change(leader)
			g.exclusively(func() { follower.followed = len(g.log) })
			follower.resume()
			leader.elapse(9 * time.Second)
			must(t, follower.r().Incomplete())
			leader.elapse(2 * time.Second)
			wantError(t, follower.r().Incomplete(), engine.ErrIncomplete)
		})
	}
}

func TestIdleLeaderWritesACheckOnlyOnRequest(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := newGroup(t, engine.Settings{}, 2)
		leader := members[0]
		leader.elapse(11 * time.Second)
		batches := len(g.log)
		members[1].r().RequestCheck()
		leader.elapse(30 * time.Second)
		want(t, "batches of an idle stream", len(g.log), batches)
		leader.r().RequestCheck()
		leader.elapse(30 * time.Second)
		want(t, "batches after a request", len(g.log), batches+1)
		g.wantEqual()
	})
}

func TestEveryLeaderKeepsToTheLimitsOfTheSmallestStore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := newGroup(t, engine.Settings{}, 3)
		small := members[2]
		small.disks.edit(func() { small.disks.limits = storage.Limits{Record: 2000} })
		small.restart()
		publish := func(size int) error {
			leader := g.leader.Load()
			return leader.frontend.tryPublish(leader.stream, "a", string(make([]byte, size)), nil).Err
		}
		must(t, members[1].r().AnnounceLimits(t.Context()))
		must(t, publish(1500))
		must(t, small.r().AnnounceLimits(t.Context()))
		wantError(t, publish(1500), storage.ErrTooLarge) // the store's log entry needs room too
		members[1].restart()
		g.elect(members[1])
		wantError(t, publish(1500), storage.ErrTooLarge)
		must(t, publish(900))
		members[1].cutOff.Store(true)
		must(t, small.r().AnnounceLimits(t.Context())) // it need not ask again
	})
}

func TestLargeMetadataSnapshotIsReplicatedInParts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, _ := newGroup(t, engine.Settings{Duplicates: time.Hour, MaxMessages: 1}, 0)
		for range 2 {
			m := g.newMember()
			m.options = engine.Options{}
			m.reboot()
			m.attach(func(o *engine.ReplicaOptions) { o.Founder = true })
		}
		leader, follower := g.members[0], g.members[1]
		g.elect(leader)
		truncated := func() bool {
			state, err := storeio.LogState(t.Context(), follower.reader("main"), g.id.Log(layout.Metadata))
			must(t, err)
			return state.First > 1
		}
		for id := 0; !truncated(); {
			if id > 100_000 {
				t.Fatal("the metadata log is never shortened")
			}
			b := new(engine.Batch)
			for range 5000 {
				id++
				b.Add([]byte("a"), nil, nil, nil).ID = fmt.Append(nil, id)
			}
			leader.appendAll(b)
			synctest.Wait()
		}
		want(t, "digest", follower.stream.Digest(), leader.stream.Digest())
		follower.restart()
		g.elect(follower)
		want(t, "duplicate", follower.try("a", withID("1")), engine.Outcome{Seq: 1, Duplicate: true})
		g.wantEqual()
	})
}

func TestDetachedReplicaIsClosedAndStaysInItsStore(t *testing.T) {
	t.Parallel()
	for i, role := range []string{"leader", "follower"} {
		subtest(t, role, func(t *testing.T) {
			ctx := t.Context()
			g, members := newGroup(t, engine.Settings{}, 2)
			members[0].publish("a")
			members[0].consumer("c", engine.ConsumerSettings{})
			m := members[i]
			if _, err := m.engine.Attach(ctx, m.attachOptions()); err == nil {
				t.Error("a replica was attached twice")
			}
			want(t, "streams of its kind", len(m.engine.StreamsOfKind("test")), 1)
			want(t, "streams of another kind", len(m.engine.StreamsOfKind("other")), 0)
			c, r := m.stream.Consumer("c"), m.release()
			must(t, r.Detach(ctx))
			_, _, followErr := r.Follow(nil)
			for _, err := range []error{r.Lead(), followErr, r.Detach(ctx), r.Delete(ctx), m.try("b", nil).Err} {
				wantError(t, err, engine.ErrClosed)
			}
			wantError(t, c.Fetch(ctx, 1, new(engine.Page)), engine.ErrConsumerGone)
			want(t, "sessions", m.disks.sessions.Load(), 0)
			want(t, "streams", len(m.engine.StreamsOfKind("test")), 0)
			stored := []engine.StoredReplica{{ID: g.id, Name: named("S"), Store: "main"}}
			want(t, "replicas", m.engine.Replicas(), stored)
			want(t, "mark", m.marks.Get(g.id).Last, 1)
			m.reboot()
			want(t, "replicas after a restart", m.engine.Replicas(), stored)
			want(t, "streams after a restart", len(m.engine.Streams()), 0)
			m.attach()
			want(t, "messages", messagesOf(t, m.stream), "1:a")
		})
	}
}

func TestDeletedReplicaLeavesNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, members := newGroup(t, engine.Settings{}, 2)
		members[0].publish("a", "b", "c", "d")
		members[0].consumer("c", engine.ConsumerSettings{})
		m := members[1]
		must(t, m.release().Delete(t.Context()))
		m.wantEmpty("main")
		want(t, "catalogue", m.placed(), "[]")
		want(t, "replicas", m.engine.Replicas(), "[]")
		want(t, "marks", len(m.marks.All()), 0)
	})
}

func TestStreamBecomesAReplicaAndAStreamAgain(t *testing.T) {
	eachFailure(t, func(t *testing.T, failing func(*server, func() error) error) {
		ctx := t.Context()
		g, _ := newGroup(t, engine.Settings{}, 0)
		m := g.newMember()
		plain := m.create("S", engine.Settings{})
		g.id = plain.ID()
		m.publish("a")
		m.expect(m.consumer("c", engine.ConsumerSettings{}), 1, 1)
		elsewhere := m.attachOptions()
		elsewhere.Settings.Store = "other"
		if _, err := m.engine.Attach(ctx, elsewhere); err == nil {
			t.Fatal("a stream was attached in another store")
		}
		m.attach()
		wantError(t, plain.Refusing(), engine.ErrClosed)
		want(t, "unreplicated streams", len(m.engine.Streams()), 0)
		want(t, "documents", m.documents("main"), "cr")
		g.elect(m)
		m.publish("b")
		m.elapse(11 * time.Second)

		var local *engine.Stream
		err := failing(m.server, func() (err error) {
			local, err = m.release().Localize(ctx)
			return err
		})
		if err != nil {
			want(t, "replicas after a failure", len(m.engine.Replicas()), 1)
			m.attach()
			local, err = m.release().Localize(ctx)
			must(t, err)
		}
		m.adopt(local)
		m.publish("c")
		want(t, "replicas", m.engine.Replicas(), "[]")
		want(t, "unreplicated streams", len(m.engine.Streams()), 1)
		want(t, "documents", m.documents("main"), "cs")
		want(t, "store of the Raft log", m.disks.Where(g.id.Log(layout.Raft)), "")
		m.reboot()
		want(t, "messages", messagesOf(t, m.stream), "1:a 2:b 3:c")
		m.expect(m.stream.Consumer("c"), 9, 2, 3)
	})
}

func TestToolsReadAReplicaThatIsNotAttached(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx := t.Context()
		g, members := newGroup(t, engine.Settings{}, 2)
		leader, m := members[0], members[1]
		leader.publish("a", "b")
		m.cutOff.Store(true)
		leader.publish("c")
		must(t, leader.stream.Skip(ctx, 5))
		leader.publish("d")
		must(t, leader.stream.Update(ctx, engine.Settings{MaxMessages: 50}, []byte("new")))
		for contiguous, logged := range map[bool]uint64{true: 3, false: 6} {
			stored, last, err := m.r().LastSequences(ctx, m.backlog(), contiguous)
			want(t, "last sequences", []any{stored, last, err}, []any{2, logged, nil})
			summary, err := engine.InspectReplica(ctx, m.reader("main"), g.id, m.backlog(), contiguous)
			must(t, err)
			got := []any{summary.Stored, summary.Logged, summary.Settings.MaxMessages, string(summary.Config)}
			want(t, "summary", got, []any{2, logged, 50, "new"})
		}
		unreadable := func(yield func([]storage.Op, error) bool) { yield(nil, errInjected) }
		_, _, err := m.r().LastSequences(ctx, unreadable, true)
		wantError(t, err, errInjected)
		_, err = engine.InspectReplica(ctx, m.reader("main"), g.id, unreadable, true)
		wantError(t, err, errInjected)
		_, err = engine.InspectReplica(ctx, m.reader("other"), g.id, m.backlog(), true)
		wantError(t, err, engine.ErrIncomplete)

		m.release()
		m.options.ReplicasAsStreams = true
		m.reboot()
		want(t, "streams", []int{len(m.engine.Streams()), len(m.engine.Recovered())}, "[1 1]")
		want(t, "messages", messagesOf(t, m.engine.Recovered()[0]), "1:a 2:b")
	})
}

// raftState returns the operations with which a group stores its own state.
func raftState(id layout.StreamID) []storage.Op {
	return []storage.Op{
		{Kind: storage.Create, Log: id.Log(layout.Raft), Label: "raft"},
		{Kind: storage.Append, Log: id.Log(layout.Raft), Records: []storage.Record{{Seq: 4, Payload: []byte("entry")}}},
		storeio.PutDocument(append(id.GroupPrefix(), "term"...), []byte("7"), 1),
	}
}

func TestOnlyARaftLogWithoutAReplicaIsDiscarded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := newGroup(t, engine.Settings{}, 1)
		m, unused := members[0], layout.NewStreamID()
		m.write("main", raftState(g.id)...)
		m.write("other", raftState(unused)...)
		must(t, m.disks.Place(unused.Log(layout.Raft), "other", ""))
		for _, store := range []string{"unconfigured", "main"} {
			must(t, m.engine.DiscardUnusedRaftLog(t.Context(), unused, store))
			must(t, m.engine.DiscardUnusedRaftLog(t.Context(), g.id, store))
		}
		want(t, "documents of the replica", m.documents("main"), "gr")
		want(t, "unused logs", m.engine.UnusedRaftLogs(), map[[15]byte]string{unused: "other"})
		must(t, m.engine.DiscardUnusedRaftLog(t.Context(), unused, "other"))
		m.wantEmpty("other")
		want(t, "catalogue", m.placed(), "[main]")
	})
}
