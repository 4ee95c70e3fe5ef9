package engine_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// agingMessage is a message of the model of expiry.
type agingMessage struct {
	seq      uint64
	age, ttl time.Duration
}

func (m agingMessage) hasExpired(maxAge time.Duration) bool {
	return m.ttl != engine.Never && (m.ttl > 0 && m.age >= m.ttl || maxAge > 0 && m.age >= maxAge)
}

func TestEachMessageExpiresAtItsOwnTime(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testsize.Pick(8, 300)) {
		subtest(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			// Requests come at full seconds, and lifetimes end between them.
			lifetime := func() time.Duration { return time.Duration(2*random.IntN(8)+1) * time.Second / 2 }
			settings := engine.Settings{Store: []string{"main", "shared"}[seed%2], Expiring: true}
			s := serverWith(t, settings)
			var messages []agingMessage
			for second := range 60 {
				switch n := random.IntN(12); {
				case n < 6:
					ttl := []time.Duration{0, 0, 0, lifetime(), lifetime(), engine.Never}[n]
					messages = append(messages, agingMessage{seq: s.try("a", expiring(ttl)).Seq, ttl: ttl})
				case n == 6:
					settings.MaxAge = []time.Duration{0, lifetime(), lifetime()}[random.IntN(3)]
					s.update(settings)
				case n == 7:
					s.reboot()
				case n == 8 && len(messages) > 0:
					s.remove(messages[0].seq)
					messages = messages[1:]
				}
				s.elapse(time.Second / 2)
				s.elapse(time.Second / 2)
				for i := range messages {
					messages[i].age += time.Second
				}
				messages = slices.DeleteFunc(messages, func(m agingMessage) bool {
					return m.hasExpired(settings.MaxAge)
				})
				var left []string
				for _, m := range messages {
					left = append(left, fmt.Sprint(m.seq, ":a"))
				}
				want(t, fmt.Sprint("after second ", second), s.stored(settings.Store, s.stream.ID()),
					strings.Join(left, " "))
			}
			want(t, "errors", s.log.count("level=ERROR"), 0)
		})
	}
}

func TestMessageExpiresAtTheMomentOfItsAgeLimit(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"main", "shared"} {
		subtest(t, store, func(t *testing.T) {
			s := serverWith(t, engine.Settings{Store: store, MaxAge: time.Second}, "a")
			s.reboot()
			s.elapse(time.Second - time.Millisecond)
			want(t, "messages just before", s.stream.State().Messages, 1)
			s.elapse(time.Millisecond)
			want(t, "messages", s.stream.State().Messages, 0)
			want(t, "reads of the empty stream", s.readsDuring(func() { s.elapse(5 * time.Second) }), 0)
		})
	}
}

func TestMessagesThatExpireCloseTogetherShareAWrite(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{})
		for i := range time.Duration(20) {
			s.try("a", expiring(time.Second+i*10*time.Millisecond))
		}
		writes := s.writesDuring(func() {
			for range 130 {
				s.elapse(10 * time.Millisecond)
			}
		})
		want(t, "writes", len(writes), 2)
		want(t, "messages", s.contents(), "")
	})
}

func TestManyMessagesExpireInSeveralWrites(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		server      func(*testing.T, engine.Settings, ...string) *server
		messages    int
		maxAge, ttl time.Duration
	}{
		"many by age":  {serverWithoutPages, 5000, time.Minute, 0},
		"many by TTL":  {serverWithoutPages, 5000, 0, time.Minute},
		"paged by age": {serverWith, 120, time.Minute, 0},
		"paged by TTL": {serverWith, 120, 0, time.Minute},
	} {
		subtest(t, name, func(t *testing.T) {
			s := test.server(t, engine.Settings{MaxAge: test.maxAge})
			s.appendAll(batchOf(strings.Repeat("a ", test.messages), func(all []engine.Message) {
				for i := range all {
					all[i].TTL = test.ttl
				}
			}))
			s.elapse(30 * time.Second)
			s.publish("young")
			s.reboot()
			s.elapse(29 * time.Second)
			writes := len(s.writesDuring(func() {
				s.clock.Advance(2 * time.Second)
			}))
			want(t, "messages", s.contents(), fmt.Sprint(test.messages+1, ":young"))
			if writes < 2 || writes > 5 {
				t.Errorf("the messages were removed in %d writes", writes)
			}
		})
	}
}

func TestNothingExpiresWhileExpiryIsSuspended(t *testing.T) {
	t.Parallel()
	plain := engine.Settings{MaxAge: 5 * time.Second}
	for name, test := range map[string]struct {
		importing       bool
		suspend, resume func(*server)
	}{
		"sealed": {
			suspend: func(s *server) { s.update(engine.Settings{MaxAge: plain.MaxAge, Sealed: true}) },
			resume:  func(s *server) { s.update(plain) },
		},
		"importing": {importing: true, suspend: func(*server) {}, resume: func(s *server) { s.update(plain) }},
		"opened by a tool": {
			suspend: func(s *server) { s.options.NoExpiry = true; s.reboot() },
			resume:  func(s *server) { s.options.NoExpiry = false; s.reboot() },
		},
		"stopped": {
			suspend: func(s *server) { s.disks.readOnly.Store(true) },
			resume:  func(s *server) { s.disks.readOnly.Store(false); s.elapse(11 * time.Second) },
		},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWith(t, engine.Settings{MaxAge: plain.MaxAge, Importing: test.importing}, "a")
			s.elapse(time.Second)
			s.try("b", expiring(time.Second))
			test.suspend(s)
			s.elapse(10 * time.Second)
			want(t, "messages", s.contents(), "1:a 2:b")
			want(t, "failures", s.log.count("Failed to remove expired"), 0)
			test.resume(s)
			want(t, "messages afterwards", s.contents(), "")
		})
	}
}

func TestMessageThatArrivesDuringAPassExpires(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{MaxAge: 5 * time.Second}, "a")
		s.duringNextRead(func() { s.publish("b") })
		s.elapse(9 * time.Second)
		want(t, "messages", s.contents(), "2:b")
		s.elapse(2 * time.Second)
		want(t, "messages later", s.contents(), "")
	})
}

func TestLeaderExpiresWhatItsPredecessorHasLeft(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ maxAge, ttl time.Duration }{
		"by age": {maxAge: 5 * time.Second}, "by TTL": {ttl: 5 * time.Second},
	} {
		subtest(t, name, func(t *testing.T) {
			g, members := newGroup(t, engine.Settings{MaxAge: test.maxAge}, 2)
			m := members[0]
			m.try("a", expiring(test.ttl))
			must(t, m.r().Resign(t.Context()))
			m.elapse(3 * time.Second)
			g.elect(members[1])
			members[1].try("b", expiring(test.ttl))
			m.elapse(3 * time.Second)
			want(t, "messages", m.contents(), "2:b")
			g.elect(m) // whose timer has fired while it followed
			m.elapse(3 * time.Second)
			want(t, "messages later", m.contents(), "")
			g.wantEqual()
		})
	}
}

// markingServer is serverWithoutPages for a stream whose markers stay for a minute.
func markingServer(t *testing.T) *server {
	s := serverWithoutPages(t, engine.Settings{Marker: time.Minute})
	s.stream.Adopt(marking{s.frontend})
	return s
}

func TestMarkerReplacesOnlyTheLastMessageOfASubject(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		before, duringRead func(*server)
		want               string
	}{
		"undisturbed":             {want: "5:a 6:b 7:c"},
		"a later message stays":   {before: func(s *server) { s.publish("b") }, want: "5:b 6:a 7:c"},
		"a later message arrives": {duringRead: func(s *server) { s.publish("b") }, want: "5:b 6:a 7:c"},
		"it is deleted":           {duringRead: func(s *server) { s.remove(3) }, want: "5:a 6:c"},
		"it is damaged": {
			before: func(s *server) { s.damage(layout.Messages, corrupt, 3) }, want: "5:a 6:b 7:c",
		},
		"the stream is sealed": {duringRead: func(s *server) { s.stream.Seal() }, want: "2:a 3:b 4:c"},
	} {
		subtest(t, name, func(t *testing.T) {
			s := markingServer(t)
			for _, subject := range []string{"a", "a", "b", "c"} {
				s.try(subject, expiring(time.Second/2))
			}
			if test.before != nil {
				test.before(s)
			}
			if test.duringRead != nil {
				s.duringNextRead(func() { test.duringRead(s) })
			}
			s.elapse(time.Second)
			want(t, "messages", s.contents(), test.want)
		})
	}
}

func TestFrontendLearnsOfEachStoredMarker(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := markingServer(t)
		s.publish("other")
		s.try("a", expiring(time.Second))
		s.disks.crowded.Store(true) // a marker takes the place of its message
		s.elapse(2 * time.Second)
		m := s.event(engine.Marked, nil, 0).Marker
		want(t, "marker", fmt.Sprintf("%s %s %d %d", m.Subject, m.Header, m.Outcome.Seq, m.Outcome.Previous),
			"a marker 3 2")
		s.disks.crowded.Store(false)

		s.try("b", expiring(time.Second))
		s.duringNextRead(func() { s.disks.untilFail.Store(2) }) // the write after the read
		s.elapse(5 * time.Second)
		want(t, "events of a write that fails once", s.happened(), "[stopped 0 resumed 0 marked 0]")
		want(t, "messages", s.contents(), "1:other 3:a 5:b")
	})
}

func TestMessageExpiresAlthoughItsMarkerIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := markingServer(t)
		s.try("a", expiring(time.Second))
		s.update(engine.Settings{Marker: time.Minute, MaxBytes: 1, DiscardNew: true})
		s.elapse(2 * time.Second)
		want(t, "messages", s.contents(), "")
		want(t, "events", s.happened(), "[]")
		want(t, "warnings", s.log.count("Failed to store a delete marker"), 1)
	})
}

func TestMarkerIsStoredAfterAnOutage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := markingServer(t)
		s.try("a", expiring(time.Second))
		s.disks.down.Store(true)
		s.elapse(5 * time.Second)
		want(t, "messages during the outage", s.contents(), "1:a")
		s.disks.down.Store(false)
		s.elapse(2 * time.Second)
		want(t, "messages", s.contents(), "2:a")
		want(t, "errors", s.log.count("level=ERROR"), 0)
	})
}

func TestLeaderThatResignsDuringAPassKeepsItsDeadlines(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := newGroup(t, engine.Settings{Marker: time.Minute}, 1)
		m := members[0]
		m.try("a", expiring(time.Second))
		proceed := make(chan struct{})
		m.duringNextRead(func() { <-proceed })
		m.elapse(2 * time.Second)
		resigned := inBackground(func() error { return m.r().Resign(t.Context()) })
		want(t, "has resigned during the pass", len(resigned), 0)
		close(proceed)
		must(t, <-resigned)
		want(t, "messages", m.contents(), "1:a")
		g.elect(m)
		m.elapse(time.Second)
		want(t, "messages after its next election", m.contents(), "")
	})
}
