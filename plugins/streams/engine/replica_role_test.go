package engine_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
)

func TestAttachThatFailsCanBeRepeated(t *testing.T) {
	eachFailure(t, func(t *testing.T, failing func(*server, func() error) error) {
		g, _ := newGroup(t, engine.Settings{FirstSequence: 3, Created: time.Unix(1, 0)}, 0)
		m := g.newMember()
		options := m.attachOptions()
		options.Founder = true
		var r *engine.Replica
		err := failing(m.server, func() (err error) {
			r, err = m.engine.Attach(t.Context(), options)
			return err
		})
		if err == nil {
			must(t, r.Detach(t.Context()))
		}
		want(t, "open sessions", m.disks.sessions.Load(), 0)
		m.attach(func(o *engine.ReplicaOptions) { o.Founder = true })
		g.elect(m)
		want(t, "first sequence", m.try("a", nil).Seq, 3)
		want(t, "time in the settings", m.stream.Settings().Created.IsZero(), true)
		for _, log := range append(layout.RequiredLogs[:], layout.Raft) {
			want(t, fmt.Sprint("store of log ", log), m.disks.Where(g.id.Log(log)), "main")
		}
	})
}

func TestAttachRefusesWhatItCannotStore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, _ := newGroup(t, engine.Settings{}, 0)
		m := g.newMember()
		options := m.attachOptions()
		unblock := engine.StoreReload{Engine: m.engine, Store: "main"}.Block()
		if _, err := m.engine.Attach(t.Context(), options); err == nil {
			t.Error("a replica has entered a store that is closing")
		}
		unblock()
		options.Config = make([]byte, storage.MaxDocument)
		_, err := m.engine.Attach(t.Context(), options)
		wantError(t, err, engine.ErrOutOfRange)
		m.wantEmpty("main")
		want(t, "held", engine.StoreReload{Engine: m.engine, Store: "main"}.Held(), "[]")
	})
}

func TestReplicaIsNeitherMovedNorDeletedLikeAStream(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := busyGroup(t, 2)
		leader := members[0]
		leader.update(engine.Settings{Store: "other"})
		wantError(t, leader.stream.Delete(t.Context()), errors.ErrUnsupported)
		leader.elapse(time.Second)
		leader.wantEmpty("other")
		want(t, "move", leader.stream.MoveStatus(), engine.MoveStatus{})
		g.wantEqual()
	})
}

func TestStreamThatIsMovingBecomesAReplicaOnlyOnceItHasStopped(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, _ := newGroup(t, engine.Settings{}, 0)
		m := g.newMember()
		g.id = m.create("S", engine.Settings{}).ID()
		m.publish("a")
		m.disks.crowded.Store(true)
		must(t, m.stream.MoveTo(t.Context(), "other"))
		if _, err := m.engine.Attach(t.Context(), m.attachOptions()); err == nil {
			t.Fatal("a moving stream was attached")
		}
		must(t, m.stream.StopMove(t.Context()))
		m.disks.crowded.Store(false)
		m.attach()
		local, err := m.release().Localize(t.Context())
		must(t, err)
		m.adopt(local)
		m.reboot()
		want(t, "store", m.stream.Settings().Store, "main")
	})
}

func TestLeaderThatReturnsStartsItsConsumersAfresh(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := newGroup(t, engine.Settings{MaxPerSubject: 1}, 2)
		first, second := members[0], members[1]
		c := first.consumer("c", engine.ConsumerSettings{AckWait: 5 * time.Second})
		c.SetSelector(rejecting{subject: "b"})
		c.EnableLive()
		first.publish("a")
		first.expect(c, 9, 1)
		first.publish("live", "live")
		first.woken()
		first.expect(c, 1, 2)
		g.elect(second)
		second.publish("b", "live")
		want(t, "woken while it follows", first.woken(), "[]")
		g.elect(first)
		c = first.stream.Consumer("c")
		first.expect(c, 9, 4, 5)
		first.woken()
		first.elapse(6 * time.Second)
		want(t, "woken for its redeliveries", first.woken(), "[c]")
		first.expect(c, 9, 1, 4, 5)
		g.wantEqual()
	})
}

func TestFollowerKeepsTheTimesOfAConsumersActivity(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := newGroup(t, engine.Settings{}, 2)
		leader, follower := members[0], members[1]
		leader.publish("a", "b")
		begin := g.clock.Now()
		expect := func(what, name, wanted string) {
			t.Helper()
			g.wantEqual()
			seconds := func(at int64) any {
				if at == 0 {
					return "never"
				}
				return time.Unix(0, at).Sub(begin)
			}
			activity := follower.stream.Consumer(name).Activity()
			want(t, what, []any{seconds(activity.DeliveredAt), seconds(activity.AckedAt)}, wanted)
			leader.elapse(time.Second)
		}
		c := leader.consumer("c", engine.ConsumerSettings{})
		expect("new", "c", "[never never]")
		leader.expect(c, 2, 1, 2)
		expect("delivery", "c", "[1s never]")
		leader.ack(c, engine.Ack, 1)
		expect("ack", "c", "[1s 2s]")
		leader.ack(c, engine.Progress, 2)
		expect("progress", "c", "[1s 2s]")
		leader.reconfigure(c, engine.ConsumerSettings{MaxPending: 9})
		expect("update", "c", "[1s 2s]")
		must(t, c.Reset(t.Context(), 1))
		expect("reset", "c", "[never never]")
		leader.expect(leader.consumer("none", consumerKinds["none"]), 1, 1)
		expect("without acks", "none", "[6s never]")
		c.SetActivity(engine.Activity{DeliveredAt: 1, AckedAt: 2})
		want(t, "handed over", c.Activity(), "{1 2}")
	})
}

func TestCheckCarriesTheProgressOfOrderedConsumers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := newGroup(t, engine.Settings{}, 2)
		leader, follower := members[0], members[1]
		leader.publish("a", "b", "c")
		c := leader.consumer("c", engine.ConsumerSettings{Ack: engine.AckNone, Ordered: true})
		leader.expect(c, 1, 1)
		leader.elapse(5 * time.Second)
		leader.expect(c, 1, 2)
		leader.elapse(6 * time.Second)
		must(t, follower.r().Incomplete())
		want(t, "delivered", follower.stream.Consumer("c").State().Delivered, "{2 2}")
		leader.expect(c, 1, 3)
		g.elect(follower)
		leader.elapse(11 * time.Second)
		g.wantEqual()
		follower.expect(follower.stream.Consumer("c"), 9, 3)
	})
}

func TestCheckIsComparedOnlyIfTheReplicaCannotBeAhead(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		whole func() bool
		fails bool
	}{
		"not known": {}, "still copying": {whole: func() bool { return false }},
		"has followed all": {func() bool { return true }, true},
	} {
		subtest(t, name, func(t *testing.T) {
			g, members := newGroup(t, engine.Settings{}, 1)
			leader, m := members[0], g.newMember()
			leader.elapse(11 * time.Second)
			check := g.log[len(g.log)-1]
			leader.publish("a")
			m.cutOff.Store(true)
			m.attach(func(o *engine.ReplicaOptions) { o.Whole = test.whole })
			must(t, m.catchUp(&copySource{from: leader}))
			_, written, err := m.r().Follow(check)
			want(t, "fails", errors.Is(err, engine.ErrIncomplete), test.fails)
			if err == nil {
				written(nil)
			}
		})
	}
}

func TestRequestOfSeveralBatchesHasAnUnknownOutcomeIfALaterOneIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := newGroup(t, engine.Settings{}, 1)
		m := members[0]
		m.appendAll(batchOf(strings.Repeat("a b ", 60)))
		m.elapse(20 * time.Second)
		m.restart()
		g.elect(m)
		var purged <-chan error
		g.exclusively(func() {
			purged = inBackground(func() error {
				_, err := m.stream.Purge(t.Context(), engine.Purge{Filter: "a"})
				return err
			})
			g.proposals <- func() { g.refuse(engine.ErrFollowing) }
		})
		err := <-purged
		wantError(t, err, engine.ErrUnknown)
		want(t, "may be retried elsewhere", errors.Is(err, engine.ErrFollowing), false)
		must(t, m.r().Resign(t.Context()))
		want(t, "messages", messagesOf(t, m.stream), m.contents())
	})
}

func TestResignThatCannotFinishLeavesTheReplicaIncomplete(t *testing.T) {
	t.Parallel()
	for name, resign := range map[string]func(*member) error{
		"a proposal is not done": func(m *member) (err error) {
			ctx, cancel := context.WithCancel(m.Context())
			cancel()
			m.group.exclusively(func() {
				m.stream.Append(batchOf("f"))
				err = m.r().Resign(ctx)
			})
			return err
		},
		"its consumers cannot be read": func(m *member) error {
			m.stream.Consumer("c").Acknowledge(engine.Acknowledgement{Seq: 2}, nil)
			m.disks.untilFail.Store(1)
			return m.r().Resign(m.Context())
		},
	} {
		subtest(t, name, func(t *testing.T) {
			g, members := busyGroup(t, 1)
			m := members[0]
			m.elapse(time.Second)
			wantError(t, resign(m), engine.ErrIncomplete)
			wantError(t, m.r().Incomplete(), engine.ErrIncomplete)
			must(t, m.r().Reload(t.Context()))
			must(t, m.r().Incomplete())
			g.elect(m)
			want(t, "unacknowledged", unacked(m.stream.Consumer("c")), "[2:awaiting_ack]")
		})
	}
}

func TestReplicaWhoseStoreLeavesOutAMessageAsksForAProbe(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := busyGroup(t, 2)
		m := members[1]
		m.write("main", storage.Op{Kind: storage.TruncateAfter, Log: g.id.Log(layout.Messages), Seq: 4})
		_, _, err := get(t, m.stream, engine.Lookup{Seq: 5})
		wantError(t, err, engine.ErrIncomplete)
		m.elapse(0)
		want(t, "probes", m.probes.Load(), 1)
		want(t, "lost", m.stream.Lost().Ranges, "[]")
	})
}

func TestFollowerDropsItsCachedValuesAtASecureDelete(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := busyGroup(t, 2)
		leader, m := members[0], members[1]
		want(t, "value", m.lookUp(latest("d")), "4:d +0")
		cached := m.engine.CachedValueBytes()
		leader.remove(5)
		want(t, "cached after a plain delete", m.engine.CachedValueBytes(), cached)
		must(t, leader.stream.Remove(t.Context(), 4, true))
		want(t, "cached after a secure one", m.engine.CachedValueBytes(), 0)
		g.wantEqual()
	})
}

func TestNewLeaderDoesNotRelyOnItsFormerCountOfEvictions(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := newGroup(t, engine.Settings{MaxMessages: 1}, 2)
		first, second := members[0], members[1]
		count := func() uint64 {
			c := first.consumer("c", engine.ConsumerSettings{Volatile: true})
			c.CountEvictionsAfter(0, true)
			return c.State().Evicted.Unprocessed
		}
		want(t, "at first", count(), 0)
		g.elect(second)
		second.publish("a", "a", "a")
		g.elect(first)
		want(t, "after another has led", count(), 2)
	})
}

func TestFollowersForgetExpiredIDsWithTheirLeader(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := newGroup(t, engine.Settings{Duplicates: 10 * time.Second, MaxMessages: 2}, 2)
		leader, m := members[0], members[1]
		var words []string
		for id := range 300 {
			words = append(words, fmt.Sprint("a#", id))
		}
		leader.appendAll(batchOf(strings.Join(words, " ")))
		offset := engine.SourceOffset{Name: "source", Identity: "first", Seq: 5, Time: 7}
		must(t, leader.stream.SetSourceOffsets(t.Context(), []engine.SourceOffset{offset}))
		leader.elapse(9 * time.Second)
		leader.try("b", expiring(20*time.Second))
		want(t, "the metadata is large", m.logState(layout.Metadata).Bytes > 4<<10, true)
		leader.elapse(8 * time.Second)
		want(t, "the metadata has shrunk", m.logState(layout.Metadata).Bytes < 1<<10, true)
		g.wantEqual()
		g.elect(m)
		want(t, "outcomes", m.outcomes(batchOf("a#1")), "302")
		kept, err := m.stream.SourceOffset(t.Context(), "source")
		want(t, "offset", []any{kept, err}, []any{offset, nil})
		m.elapse(13 * time.Second)
		want(t, "messages", leader.contents(), "302:a")
	})
}

func TestRescueOfAnUnfinishedCopyCanBeRepeated(t *testing.T) {
	eachFailure(t, func(t *testing.T, failing func(*server, func() error) error) {
		g, members := newGroup(t, interestStream, 2)
		leader, m := members[0], members[1]
		leader.consumer("c", engine.ConsumerSettings{})
		leader.publish("a", "b")
		m.cutOff.Store(true)
		leader.publish("c")
		unreachable := &copySource{from: leader, before: func() error { return errUnreachable }}
		wantError(t, m.catchUp(unreachable), errUnreachable)
		rescue := func() error { return m.r().KeepPartial(t.Context(), g.settings, nil, m.backlog()) }
		if failing(m.server, rescue) != nil {
			must(t, rescue())
		}
		m = m.secede()
		want(t, "messages", messagesOf(t, m.stream), "1:a 2:b 3:c")
		c := m.stream.Consumer("c")
		m.expect(c, 9, 1, 2, 3)
		m.ack(c, engine.Ack, 1)
		m.restart()
		want(t, "unacknowledged", unacked(m.stream.Consumer("c")), "[2:awaiting_ack 3:awaiting_ack]")
	})
}

func TestDeleteOfAReplicaThatFailsLeavesItListed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, members := busyGroup(t, 2)
		m := members[1]
		r := m.release()
		m.disks.readOnly.Store(true)
		if r.Delete(t.Context()) == nil {
			t.Error("a replica was deleted from a read-only store")
		}
		m.disks.readOnly.Store(false)
		want(t, "messages", m.contents(), busyMessages)
		_, err := r.Answer(t.Context(), nil)
		want(t, "a closed replica answers", err == nil, false)
	})
}

func TestUnavailableMessageOfAReplicaGetsOtherAdviceThanThatOfAStream(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, members := busyGroup(t, 2)
		plain := serverWith(t, engine.Settings{}, "a", "b")
		members[0].cutOff.Store(true)
		var advice []string
		for _, s := range []*server{plain, members[1].server} {
			s.damage(layout.Messages, missing, 2)
			s.lookUp(engine.Lookup{Seq: 2})
			advice = append(advice, s.stream.Warnings()...)
		}
		want(t, "a stream may give up", strings.Contains(advice[0], "--accept-loss A/S"), true)
		want(t, "a replica should wait", strings.Contains(advice[1], "If the wait does not end"), true)
	})
}
