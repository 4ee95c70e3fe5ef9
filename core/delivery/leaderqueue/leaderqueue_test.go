package leaderqueue_test

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/internal/admission"
	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/internal/base/budget"
)

// server is the host of a table with one stream, and each of its batches.
type server struct {
	leaderqueue.Table
	budget budget.Server
	drops  *drops.Log

	interest, answers, removed atomic.Bool
	batches                    atomic.Int64
	awaitStored                func()

	mu  sync.Mutex
	got []string
}

func (s *server) Begin(string) leaderqueue.Batch {
	s.batches.Add(1)
	if s.removed.Load() {
		return nil
	}
	return s
}

func (*server) FlushPeers(context.Context) {}
func (*server) Full() bool                 { return false }
func (*server) End()                       {}

func (s *server) Find(name []byte) (*leaderqueue.Subject, bool) {
	stream := s.Index("A").Find(string(name))
	return stream, !s.interest.Load() || stream != nil && stream.Stopped()
}

func (s *server) Stamp() leaderqueue.Stamp { return s }
func (s *server) Fresh() bool              { return !s.interest.Load() }

func (s *server) Send(m *leaderqueue.Message) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.got = append(s.got, string(m.Payload[:len(m.Payload)+2]))
	return true
}

// after returns the payloads that have been sent after some more time.
func (s *server) after(d time.Duration) string {
	time.Sleep(d)
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.ReplaceAll(strings.Join(s.got, ""), "\r\n", ";")
}

func (s *server) stream(id string, subjects ...string) leaderqueue.Stream {
	return leaderqueue.Stream{
		ID: id, Account: "A", Name: id, Subjects: subjects, Servers: []string{"n1"}, MaxQueued: 1 << 20,
		HasLeader: s.answers.Load, AwaitStored: func() { s.awaitStored() },
	}
}

func (s *server) add(name string, payloads ...string) (added int) {
	for _, payload := range payloads {
		m := leaderqueue.Message{Subject: []byte(name), Payload: []byte(payload)}
		if s.Index("A").Find(name).Queue.Add(&m, true) {
			added++
		}
	}
	return added
}

func run(t *testing.T, test func(*testing.T, *server)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		timers := timing.New(clock.System())
		defer timers.Close()
		s := &server{drops: drops.New(time.Now, func(string, ...any) {})}
		s.Init(t.Context(), leaderqueue.Config{Host: s, Clock: timers, Drops: s.drops, Pool: &s.budget.Leaderless})
		s.Set(s.stream("S", "s.*"))
		test(t, s)
		s.removed.Store(true)
		time.Sleep(6 * time.Second)
		if used := s.budget.Leaderless.Used(); used != 0 {
			t.Errorf("%d bytes stay charged", used)
		}
	})
}

func TestMessagesWaitUntilALeaderAnswers(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		q := s.Index("A").Find("s.1").Queue
		s.add("s.1", "a", "b")
		s.add("s.2", "c")
		if got := s.after(time.Second); got != "" || stateOf(q) != admission.Waiting {
			t.Errorf("without interest: sent %q", got)
		}
		s.interest.Store(true)
		if got := s.after(time.Second / 2); got != "" || stateOf(q) != admission.Confirming {
			t.Errorf("with new interest: sent %q", got)
		}
		if got := s.after(time.Second); got != "" || stateOf(q) != admission.Waiting {
			t.Errorf("with the interest of a deposed leader: sent %q", got)
		}
		s.answers.Store(true)
		if got := s.after(time.Second); got != "a;b;c;" || q.Busy() {
			t.Errorf("with a leader: sent %q", got)
		}
	})
}

func stateOf(q *leaderqueue.Queue) admission.Queue { return q.Check(func() {}) }

func TestAWaitingQueueRarelyLooksForALeaderAndGoesOnWhenItsStoreReturns(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.add("s.1", "a")
		s.after(time.Minute)
		s.SetStopped("A", "S", true)
		s.interest.Store(true)
		s.answers.Store(true)
		if got := s.after(time.Minute); got != "" || s.batches.Load() > 30 {
			t.Errorf("sent %q, and looked for a leader %d times", got, s.batches.Load())
		}
		s.SetStopped("A", "S", false)
		if got := s.after(time.Millisecond); got != "a;" {
			t.Errorf("sent %q", got)
		}
	})
}

func TestAReplayWaitsForTheStoreUnlessTheServerIsAboutToStop(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.awaitStored = func() { time.Sleep(time.Second) }
		q := s.Index("A").Find("s.1").Queue
		s.add("s.1", slices.Repeat([]string{strings.Repeat("x", 128<<10)}, 7)...)
		s.interest.Store(true)
		s.answers.Store(true)
		if sent := strings.Count(s.after(200*time.Millisecond), ";"); sent != 2 || stateOf(q) != admission.Replay {
			t.Errorf("the first portion has %d messages", sent)
		}
		time.Sleep(500 * time.Millisecond)
		if stateOf(q) != admission.LongReplay {
			t.Errorf("the state is %d", stateOf(q))
		}
		s.Hurry()
		s.AwaitReplays(t.Context())
		if sent := strings.Count(s.after(0), ";"); sent != 7 || q.Busy() {
			t.Errorf("sent %d messages", sent)
		}
	})
}

func TestPortionsKeepEveryStoreBusyButNotForLong(t *testing.T) {
	t.Parallel()
	for _, latency := range []time.Duration{0, 10 * time.Millisecond, 100 * time.Millisecond, time.Second} {
		for _, bytesPerSecond := range []int64{2 << 20, 10 << 20} {
			var pace leaderqueue.Pace
			var working time.Duration
			for range 30 {
				working = time.Duration(pace.Portion()) * time.Second / time.Duration(bytesPerSecond)
				pace.NoteStored(latency + working)
			}
			if working < 150*time.Millisecond || working > 350*time.Millisecond+latency/4 {
				t.Errorf("at %v and %d bytes a second, a portion takes %v", latency, bytesPerSecond, working)
			}
		}
	}
}

func TestMessagesOfAReplacedStreamAreCountedAsDropped(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.add("s.1", "a", "b")
		s.Set(s.stream("other", "o"))
		s.Set(s.stream("S"))
		s.Set(s.stream("successor", "s.*"))
		s.interest.Store(true)
		s.answers.Store(true)
		if got := s.after(time.Second); got != "" || s.drops.Total(drops.StreamClosed) != 2 {
			t.Errorf("sent %q, and counted %d", got, s.drops.Total(drops.StreamClosed))
		}
	})
}

func TestShutdownWaitsForALeaderAndCountsTheRest(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.add("s.1", "a", "b")
		began := time.Now()
		s.Drain(t.Context())
		if waited, lost := time.Since(began), s.drops.Total(drops.NoLeader); waited != 5*time.Second || lost != 2 {
			t.Errorf("waited for %v, and counted %d", waited, lost)
		}
	})
}

func TestOneStreamLeavesRoomForTheOthers(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		const size = 1 << 10
		payloads := slices.Repeat([]string{strings.Repeat("x", size-256-len("s.1"))}, 2000)
		s.Set(s.stream("T", "t.*"))
		s.budget.SetLimit(4 * 120 * size)
		if first, second := s.add("s.1", payloads...), s.add("t.1", payloads...); first != 60 || second != 20 {
			t.Errorf("of room for 120 messages, the streams have taken %d and %d", first, second)
		}
		s.budget.SetLimit(0)
		if more := s.add("s.1", payloads...); more != 1024-60 {
			t.Errorf("without a budget, the stream has taken %d more", more)
		}
	})
}

func TestOnlyChangedSubjectsInvalidateMatches(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		stream := s.stream("S", "s.*", "new")
		if changed := s.Set(stream); !slices.Equal(changed, []string{"new"}) {
			t.Errorf("a further subject has changed %q", changed)
		}
		stream.Servers = []string{"n2"}
		if changed := s.Set(stream); len(changed) != 2 {
			t.Errorf("a move has changed %q", changed)
		}
		if changed := s.Set(s.stream("S")); len(changed) != 2 || s.Index("A") != nil {
			t.Errorf("the deletion has changed %q", changed)
		}
	})
}

func TestStreamIsSoughtWhereItsServersAre(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		stream := s.Index("A").Find("s.1")
		if !stream.MayBeAnywhere() || !stream.MayBeIn("west") {
			t.Error("a server without a location must be sought everywhere")
		}
		east := map[string]leaderqueue.Location{"n1": {Cluster: "east"}}
		if !s.SetLocations(east) || s.SetLocations(maps.Clone(east)) {
			t.Error("only a change of the locations must count")
		}
		if stream.MayBeAnywhere() || stream.MayBeIn("west") || !stream.MayBeIn("east") {
			t.Error("the stream must be sought only in its cluster")
		}
	})
}

func TestWaitsForSeveralStreamsDoNotAddUp(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.Set(s.stream("T", "t"))
		first, second := s.Index("A").Find("s.1"), s.Index("A").Find("t")
		var client, other leaderqueue.Wait
		wait := func(w *leaderqueue.Wait, stream *leaderqueue.Subject) (waited time.Duration) {
			for ; w.Spend(stream, time.Now()); waited += leaderqueue.Poll {
				time.Sleep(leaderqueue.Poll)
			}
			return waited
		}
		got := []time.Duration{wait(&client, first), wait(&client, second), wait(&other, first)}
		second.NoteLeader()
		time.Sleep(31 * time.Second)
		got = append(got, wait(&client, second))
		if want := []time.Duration{5 * time.Second, 0, 0, 5 * time.Second}; !slices.Equal(got, want) {
			t.Errorf("waited for %v, want %v", got, want)
		}
	})
}
