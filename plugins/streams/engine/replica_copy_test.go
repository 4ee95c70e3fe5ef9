package engine_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
)

// busyGroup returns a leader with the messages 2, 4 and 5, message IDs, and a consumer for which 2 is pending.
func busyGroup(t *testing.T, size int) (*group, []*member) {
	g, members := newGroup(t, engine.Settings{Duplicates: time.Hour}, size)
	leader := members[0]
	for _, subject := range []string{"a", "b", "c", "d", "e"} {
		must(t, leader.try(subject, withID(subject)).Err)
	}
	must(t, leader.stream.Remove(t.Context(), 1, false))
	must(t, leader.stream.Remove(t.Context(), 3, false))
	leader.expect(leader.consumer("c", engine.ConsumerSettings{}), 1, 2)
	return g, members
}

const busyMessages = "2:b 4:d 5:e"

func (m *member) hasErased(seq uint64) (erased bool) {
	m.disks.edit(func() {
		erased = slices.ContainsFunc(m.disks.erased, func(r storage.Range) bool { return r.Contains(seq) })
	})
	return erased
}

func TestNewReplicaIsIncompleteUntilItHasCaughtUp(t *testing.T) {
	eachFailure(t, func(t *testing.T, failing func(*server, func() error) error) {
		g, members := busyGroup(t, 1)
		m, source := g.join(), &copySource{from: members[0]}
		wantError(t, m.r().Lead(), engine.ErrIncomplete)
		if failing(m.server, func() error { return m.catchUp(source) }) != nil {
			must(t, m.catchUp(source))
		}
		g.wantEqual()
		want(t, "reported size", m.size.Load(), m.stream.State().Bytes)
		m.restart()
		g.elect(m)
		want(t, "duplicate", m.try("a", withID("a")), engine.Outcome{Seq: 1, Duplicate: true})
		m.expect(m.stream.Consumer("c"), 9, 4, 5)
		g.wantEqual()
	})
}

func TestInterruptedCopyStaysIncompleteAfterARestart(t *testing.T) {
	eachFailure(t, func(t *testing.T, failing func(*server, func() error) error) {
		g, members := busyGroup(t, 2)
		leader, m := members[0], members[1]
		m.cutOff.Store(true)
		leader.publish("f")
		source := &copySource{from: leader, before: leader.disks.injected}
		if failing(leader.server, func() error { return m.catchUp(source) }) != nil {
			wantError(t, m.r().Incomplete(), engine.ErrIncomplete)
			m.release()
			m.reboot()
			m.attach()
			wantError(t, m.r().Incomplete(), engine.ErrIncomplete)
			_, err := m.r().Localize(t.Context())
			wantError(t, err, engine.ErrIncomplete)
			must(t, m.catchUp(source))
		}
		g.wantEqual()
	})
}

func TestCopyFetchesOnlyWhatTheReplicaLacksUnlessItHasDiverged(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const size = 10_000
		g, members := newGroup(t, engine.Settings{}, 2)
		leader, m := members[0], members[1]
		for i := range 10 {
			m.cutOff.Store(i >= 8)
			leader.frontend.publish(t, leader.stream, "a", strings.Repeat("x", size))
		}
		for _, diverged := range []bool{false, true} {
			source := &copySource{from: leader, diverged: diverged}
			must(t, m.catchUp(source))
			g.wantEqual()
			want(t, "all messages were fetched", source.received > 5*size, diverged)
		}
	})
}

func TestCopyErasesWhatTheOthersHaveErased(t *testing.T) {
	t.Parallel()
	for name, erase := range map[string]bool{"secure delete": true, "plain delete": false} {
		subtest(t, name, func(t *testing.T) {
			g, members := busyGroup(t, 2)
			leader, m := members[0], members[1]
			m.cutOff.Store(true)
			must(t, leader.stream.Remove(t.Context(), 4, erase))
			must(t, m.catchUp(&copySource{from: leader}))
			g.wantEqual()
			want(t, "erased", m.hasErased(4), erase)
		})
	}
}

func TestCopyThatDiffersFromItsSourceIsDiscarded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := busyGroup(t, 2)
		leader, m := members[0], members[1]
		m.write("main", storage.Op{
			Kind: storage.Remove, Log: g.id.Log(layout.Messages), Ranges: []storage.Range{{First: 4, Last: 4}},
		})
		wantError(t, m.catchUp(&copySource{from: leader}), engine.ErrIncomplete)
		wantError(t, m.r().Reload(t.Context()), engine.ErrIncomplete)
		must(t, m.catchUp(&copySource{from: leader}))
		want(t, "messages", m.contents(), busyMessages)
	})
}

func TestCopyFailsIfItsSourceIsReloaded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := busyGroup(t, 2)
		reload := func() error { return members[1].r().Reload(t.Context()) }
		m := g.join()
		if m.catchUp(&copySource{from: members[1], before: reload}) == nil {
			t.Error("the copy has mixed two states of its source")
		}
		must(t, m.catchUp(&copySource{from: members[1]}))
		g.wantEqual()
	})
}

func TestUnfinishedCopyKeepsItsMessagesAndThoseOfItsLog(t *testing.T) {
	t.Parallel()
	for name, retention := range map[string]engine.Retention{"limits": engine.Limits, "interest": engine.Interest} {
		subtest(t, name, func(t *testing.T) {
			g, members := newGroup(t, engine.Settings{Retention: retention}, 1)
			leader, m := members[0], g.join()
			leader.consumer("c", engine.ConsumerSettings{})
			leader.publish("a", "b")
			untilCopied := func() error {
				if m.contents() != "" {
					return errUnreachable
				}
				return nil
			}
			wantError(t, m.catchUp(&copySource{from: leader, before: untilCopied}), errUnreachable)
			leader.publish("c")
			settings := engine.Settings{Retention: retention, MaxMessages: 50}
			must(t, m.r().KeepPartial(t.Context(), settings, []byte("given"), m.backlog()))
			want(t, "warnings", m.log.count("Kept an unfinished copy"), 1)
			m = m.secede()
			want(t, "messages", messagesOf(t, m.stream), "1:a 2:b 3:c")
			want(t, "settings", []any{m.stream.Settings().MaxMessages, string(m.stream.Config())}, "[50 given]")
			m.expect(m.consumer("new", engine.ConsumerSettings{}), 9, 1, 2, 3)
			want(t, "next sequence", m.try("d", nil).Seq, 4)
		})
	}
}

func TestReplicaThatHasCopiedNothingCanBecomeAnEmptyStream(t *testing.T) {
	t.Parallel()
	for name, rescue := range map[string]func(*member) error{
		"salvage": func(m *member) error { return m.r().Salvage(m.Context()) },
		"keep":    func(m *member) error { return m.r().KeepPartial(m.Context(), m.group.settings, nil, m.backlog()) },
	} {
		subtest(t, name, func(t *testing.T) {
			g, _ := newGroup(t, engine.Settings{FirstSequence: 7}, 0)
			m := g.join()
			must(t, rescue(m))
			g.elect(m)
			want(t, "first sequence", m.try("a", nil).Seq, 7)
		})
	}
}

func TestDamagedMessagesAreReplacedWithThoseOfAnyReplica(t *testing.T) {
	t.Parallel()
	for name, meet := range map[string]func(*member){
		"read":   func(m *member) { want(m, "messages", messagesOf(m, m.stream), busyMessages) },
		"scrub":  func(m *member) { must(m, m.r().Scrub(m.Context())) },
		"repair": func(m *member) { must(m, m.r().Repair(m.Context())) },
	} {
		subtest(t, name, func(t *testing.T) {
			g, members := busyGroup(t, 3)
			m := members[2]
			m.restart()
			m.damage(layout.Messages, corrupt, 2, 5)
			members[0].damage(layout.Messages, corrupt, 2)
			members[1].damage(layout.Messages, corrupt, 5)
			meet(m)
			want(t, "repairs", m.r().Repairs(), 2)
			want(t, "warnings", m.log.count("Replaced damaged messages"), 2)
			members[0].cutOff.Store(true)
			members[1].cutOff.Store(true)
			must(t, m.r().Scrub(t.Context()))
			want(t, "repairs after another scrub", m.r().Repairs(), 2)
			want(t, "lost", m.stream.Lost().Ranges, "[]")
			g.elect(m)
		})
	}
}

func TestMessageIsLostOnlyWhenEveryReplicaHasAnsweredWithoutIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := busyGroup(t, 2)
		leader, other := members[0], members[1]
		leader.restart()
		g.elect(leader)
		leader.damage(layout.Messages, corrupt, 4)
		other.damage(layout.Messages, corrupt, 4)
		other.cutOff.Store(true)
		_, _, err := get(t, leader.stream, engine.Lookup{Seq: 4})
		wantError(t, err, engine.ErrUnavailable)
		wantError(t, leader.r().Scrub(t.Context()), engine.ErrUnavailable)
		want(t, "lost", leader.stream.Lost().Ranges, "[]")
		leader.elapse(2 * time.Second)
		want(t, "reports of an outage", len(leader.outages), 0)

		other.resume()
		must(t, leader.r().Scrub(t.Context()))
		want(t, "lost", leader.stream.Lost().Ranges, "[{4 4}]")
		want(t, "repairs", leader.r().Repairs(), 0)

		m := g.join() // no copy can hold a lost message, so all replicas drop it
		must(t, m.catchUp(&copySource{from: leader}))
		g.wantEqual()
		want(t, "messages", m.contents(), "2:b 5:e")
		want(t, "lost in the copy", m.stream.Lost().Ranges, "[{4 4}]")
	})
}

func TestDamagedStateIsRestoredFromAnotherReplica(t *testing.T) {
	t.Parallel()
	for name, log := range map[string]layout.Log{"consumers": layout.Consumers, "metadata": layout.Metadata} {
		subtest(t, name, func(t *testing.T) {
			g, members := busyGroup(t, 2)
			leader, m := members[0], members[1]
			m.damage(log, corrupt, 1, 2)
			leader.cutOff.Store(true)
			if m.r().ScrubState(t.Context()) == nil {
				t.Error("the scrub has not noticed the damage")
			}
			wantError(t, m.r().Reload(t.Context()), engine.ErrIncomplete)
			if m.r().Restore(t.Context()) == nil {
				t.Error("the replica was restored without another one")
			}
			leader.cutOff.Store(false)
			must(t, m.r().Restore(t.Context()))
			g.wantEqual()
			want(t, "warnings", m.log.count("Replaced damaged records of the stream's state"), 2)

			m.damage(log, corrupt, 1, 2)
			must(t, m.r().ScrubState(t.Context()))
			want(t, "repairs", m.r().Repairs(), 4)

			leader.damage(log, corrupt, 1) // a source repairs itself before it answers
			must(t, g.join().catchUp(&copySource{from: leader}))
			g.wantEqual()
		})
	}
}

func TestLastReplicaIsSalvagedWithoutItsDamagedMessages(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, members := newGroup(t, engine.Settings{}, 2)
		leader, m := members[0], members[1]
		leader.publish("a", "b")
		leader.cutOff.Store(true)
		m.damage(layout.Messages, corrupt, 1)
		wantError(t, m.r().Reload(t.Context()), engine.ErrIncomplete)
		m.disks.down.Store(true)
		wantError(t, m.r().Salvage(t.Context()), engine.ErrUnavailable) // an outage is no reason to give up messages
		m.disks.down.Store(false)
		must(t, m.r().Salvage(t.Context()))
		want(t, "lost", m.stream.Lost().Ranges, "[{1 1}]")
		want(t, "errors", m.log.count("no replica can read them"), 1)
		want(t, "messages", m.stream.State().Messages, 1)
		must(t, m.r().Lead())
	})
}

func TestReplicaIsReplaceableOnlyIfAnotherCanReadItsMessages(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, members := busyGroup(t, 2)
		leader, m := members[0], members[1]
		leader.damage(layout.Messages, corrupt, 4)
		m.cutOff.Store(true)
		wantError(t, m.r().CheckReplaceable(t.Context(), leader.answer), engine.ErrUnavailable)
		m.resume()
		must(t, m.r().CheckReplaceable(t.Context(), leader.answer))
		want(t, "repairs of the other", leader.r().Repairs(), 1)
	})
}

func TestLeaderWhoseStoreIsDownLearnsWhetherAnotherCanRead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := busyGroup(t, 2)
		leader, other := members[0], members[1]
		leader.restart()
		g.elect(leader)
		leader.disks.down.Store(true)
		other.disks.down.Store(true)
		_, _, err := get(t, leader.stream, engine.Lookup{Seq: 4})
		wantError(t, err, engine.ErrUnavailable)
		_, err = leader.stream.DeclareLost(t.Context(), engine.Declaration{Last: 5, Apply: true})
		wantError(t, err, engine.ErrUndeclarable)
		leader.elapse(time.Second)
		want(t, "another can read", <-leader.outages, false)
		other.disks.down.Store(false)
		leader.elapse(time.Second)
		want(t, "another can read", <-leader.outages, true)
		want(t, "warnings", len(leader.stream.Warnings()), 1)

		must(t, leader.release().Detach(t.Context()))
		_, err = leader.engine.Attach(t.Context(), leader.attachOptions())
		wantError(t, err, storage.ErrRemote) // and not an incomplete replica, which would be copied again
	})
}

func keepDocument(*storage.Document) error { return nil }

// moveTo moves the member's replica to another store, and attaches it wherever it is afterwards.
func (m *member) moveTo(store string, meanwhile func(), adapt func(*storage.Document) error) error {
	ctx := context.Background()
	move := m.r().NewMove(store)
	err := move.Copy(ctx)
	if err == nil {
		meanwhile()
		m.release()
		err = move.Finish(ctx, adapt)
	}
	if closeErr := move.Close(ctx); err == nil {
		err = closeErr
	}
	return err
}

func TestReplicaMovesToAnotherStoreWhileItsStreamChanges(t *testing.T) {
	t.Parallel()
	for i, role := range []string{"leader", "follower"} {
		subtest(t, role, func(t *testing.T) {
			g, members := busyGroup(t, 2)
			leader, m := members[0], members[i]
			m.write("main", raftState(g.id)...)
			must(t, m.moveTo("other", func() {
				leader.publish("f", "g")
				must(t, leader.stream.Remove(t.Context(), 2, true))
				must(t, leader.stream.Remove(t.Context(), 5, false))
				must(t, leader.stream.Remove(t.Context(), 7, false))
				m.disks.edit(func() { m.disks.erased = nil })
			}, func(d *storage.Document) error {
				d.Value = append(d.Value, " adapted"...)
				return nil
			}))
			want(t, "replicas", m.engine.Replicas(),
				[]engine.StoredReplica{{ID: g.id, Name: named("S"), Store: "other"}})
			want(t, "messages", m.stored("other", g.id), "4:d 6:f")
			want(t, "the copy of message 2 was erased", m.hasErased(2), true)
			m.wantEmpty("main")
			want(t, "catalogue", m.placed(), "[other]")
			want(t, "documents", m.documents("other"), "cgkr")
			term, err := m.reader("other").Documents(t.Context(), g.id.GroupPrefix(), []byte("h"), 1)
			must(t, err)
			want(t, "the group's document", string(term[0].Value), "7 adapted")
			raft, err := m.reader("other").Logs(t.Context(), g.id.Log(layout.Raft), 1)
			must(t, err)
			want(t, "the group's log", []any{raft[0].Label, raft[0].First, raft[0].Count}, "[raft 4 1]")

			m.restart()
			g.elect(m)
			want(t, "next sequence", m.try("h", nil).Seq, 8)
			g.wantEqual()
		})
	}
}

func TestFailedMoveLeavesAReplicaInOneStore(t *testing.T) {
	eachFailure(t, func(t *testing.T, failing func(*server, func() error) error) {
		g, members := busyGroup(t, 2)
		m := members[1]
		m.write("main", raftState(g.id)...)
		err := failing(m.server, func() error { return m.moveTo("other", func() {}, keepDocument) })
		store := m.engine.Replicas()[0].Store
		if err == nil {
			want(t, "store after a move", store, "other")
		}
		m.restart()
		want(t, "store after a restart", m.engine.Replicas()[0].Store, store)
		m.wantEmpty(map[string]string{"main": "other", "other": "main"}[store])
		want(t, "catalogue", m.placed(), []string{store})
		members[0].publish("f")
		g.wantEqual()
	})
}

func TestMoveOfAReplicaIsRefused(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		before, meanwhile func(m, leader *member)
		adapt             error
	}{
		"to a full store": {before: func(m, _ *member) { m.disks.crowded.Store(true) }},
		"after a reload":  {meanwhile: func(m, _ *member) { must(m, m.r().Reload(m.Context())) }},
		"after a copy":    {meanwhile: func(m, leader *member) { must(m, m.catchUp(&copySource{from: leader})) }},
		"by its group":    {adapt: errInjected},
		"if the stores differ": {meanwhile: func(m, _ *member) {
			m.write("other", storage.Op{Kind: storage.TruncateBefore, Log: m.group.id.Log(layout.Messages), Seq: 3})
		}},
	} {
		subtest(t, name, func(t *testing.T) {
			g, members := busyGroup(t, 2)
			m := members[1]
			m.write("main", raftState(g.id)...)
			if test.before != nil {
				test.before(m, members[0])
			}
			meanwhile := func() {
				if test.meanwhile != nil {
					test.meanwhile(m, members[0])
				}
			}
			if m.moveTo("other", meanwhile, func(*storage.Document) error { return test.adapt }) == nil {
				t.Fatal("the replica has moved")
			}
			m.wantEmpty("other")
			want(t, "documents", m.documents("main"), "cgr")
			m.restart()
			g.wantEqual()
		})
	}
}
