package engine_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
)

// readsDuring returns how many pages of messages are read from the server's stores during a function.
func (s *server) readsDuring(f func()) (reads int) {
	synctest.Wait()
	s.disks.beforeRead.Store(new(func() { reads++ }))
	defer s.disks.beforeRead.Store(nil)
	f()
	return reads
}

// serverWithoutPages is serverWith for lookups that must not wait for a page of the index.
func serverWithoutPages(t *testing.T, settings engine.Settings, subjects ...string) *server {
	s := newServer(t)
	s.options = engine.Options{}
	s.reboot()
	s.create("S", settings)
	s.publish(subjects...)
	return s
}

// describe returns the result of a lookup as text.
func describe(f *storage.Frame, result engine.LookupResult, err error) string {
	if errors.Is(err, engine.ErrNotFound) {
		return "not found"
	}
	if err != nil {
		return err.Error()
	}
	text := ""
	for _, r := range f.Records {
		text += fmt.Sprintf("%d:%s ", r.Seq, strings.TrimPrefix(string(r.Payload), "body of "))
	}
	return fmt.Sprint(text, "+", result.Left)
}

func (s *server) lookUp(q engine.Lookup) string {
	var f storage.Frame
	result, err := s.stream.Get(s.Context(), &q, &f)
	return describe(&f, result, err)
}

func lookUpIn(t *testing.T, g *engine.GetGroup, i int) string {
	var f storage.Frame
	result, err := g.Get(t.Context(), i, &f)
	return describe(&f, result, err)
}

func latest(filter string) engine.Lookup {
	return engine.Lookup{Select: engine.Latest, Filters: []string{filter}}
}

func TestWalkThroughASharedStoreReadsAhead(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		store     string
		lookup    func(seq uint64) engine.Lookup
		step      uint64
		grouped   bool
		mostReads int // 0: one for each lookup
	}{
		"by sequence": {"shared", func(seq uint64) engine.Lookup { return engine.Lookup{Seq: seq} }, 1, false, 7},
		"in groups":   {"shared", func(seq uint64) engine.Lookup { return engine.Lookup{Seq: seq} }, 1, true, 7},
		"with a filter": {"shared", func(seq uint64) engine.Lookup {
			return engine.Lookup{Select: engine.From, Seq: seq - 1, Filters: []string{"b"}}
		}, 2, false, 6},
		"with gaps":   {"shared", func(seq uint64) engine.Lookup { return engine.Lookup{Seq: seq} }, 2, false, 0},
		"local store": {"main", func(seq uint64) engine.Lookup { return engine.Lookup{Seq: seq} }, 1, false, 0},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{Store: test.store},
				strings.Fields(strings.Repeat("a b ", 30))...)
			lookups := 0
			reads := s.readsDuring(func() {
				for seq := uint64(2); seq <= 60; seq += test.step {
					lookups++
					q, got := test.lookup(seq), ""
					if test.grouped {
						got = lookUpIn(t, engine.NewGetGroup(s.stream, []*engine.Lookup{&q}), 0)
					} else {
						got = s.lookUp(q)
					}
					want(t, "message", got, fmt.Sprintf("%d:%c +0", seq, "ba"[seq%2]))
				}
			})
			if test.mostReads == 0 && reads != lookups || test.mostReads > 0 && reads > test.mostReads {
				t.Errorf("%d lookups have taken %d reads", lookups, reads)
			}
		})
	}
}

func TestWalkServesNoMessageThatIsRemovedOrDamaged(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{Store: "shared"}, strings.Fields(strings.Repeat("a ", 12))...)
		s.damage(layout.Messages, corrupt, 10)
		for seq := uint64(1); seq <= 9; seq++ {
			if seq == 6 {
				must(t, s.stream.Remove(t.Context(), 6, true))
				want(t, "bytes in the caches after a secure delete", s.engine.CachedValueBytes(), 0)
				want(t, "removed message", s.lookUp(engine.Lookup{Seq: 6}), "not found")
				continue
			}
			want(t, "message", s.lookUp(engine.Lookup{Seq: seq}), fmt.Sprint(seq, ":a +0"))
		}
		_, _, err := get(t, s.stream, engine.Lookup{Seq: 10})
		wantError(t, err, engine.ErrLost)
	})
}

func TestGroupAnswersLikeSingleLookupsWithOneRead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{}, "a", "b", "a", "c")
		lookups := []*engine.Lookup{
			{Seq: 2}, {Seq: 9}, new(latest("a")), nil, new(latest("a")), {Select: engine.From, Messages: 3,
				Count: true},
			{Select: engine.LatestOfEach, Messages: 2},
		}
		var got []string
		reads := s.readsDuring(func() {
			g := engine.NewGetGroup(s.stream, lookups)
			g.Prefetch(t.Context())
			for i, q := range lookups {
				if q != nil {
					got = append(got, lookUpIn(t, g, i))
				}
			}
		})
		want(t, "results", got, "[2:b +0 not found 3:a +0 3:a +0 1:a 2:b 3:a +1 2:b 3:a +1]")
		want(t, "reads", reads, 1)
		want(t, "reads of a cached value", s.readsDuring(func() {
			want(t, "value", lookUpIn(t, engine.NewGetGroup(s.stream, lookups[2:3]), 0), "3:a +0")
		}), 0)
		byTime := []*engine.Lookup{{Select: engine.From, Since: s.clock.Now().Add(time.Hour)}}
		want(t, "by time", lookUpIn(t, engine.NewGetGroup(s.stream, byTime), 0), "not found")
	})
}

func TestGroupNeverGoesBackInTime(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{}, "a", "b", "c")
		g := engine.NewGetGroup(s.stream,
			[]*engine.Lookup{new(latest("b")), {Seq: 3}, new(latest("a")), new(latest("b"))})
		g.Prefetch(t.Context())
		s.publish("a", "b")
		want(t, "as of the group's creation", lookUpIn(t, g, 0), "2:b +0")
		must(t, s.stream.Remove(t.Context(), 3, false))
		want(t, "removed by a request", lookUpIn(t, g, 1), "not found")
		want(t, "after a repeated lookup", []string{lookUpIn(t, g, 2), lookUpIn(t, g, 3)}, "[4:a +0 5:b +0]")
	})
}

func TestSnapshotHasEverySubjectThoughEachReadMeetsAnOverwrite(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, _ := newGroup(t, engine.Settings{MaxPerSubject: 1}, 0)
		m := g.newMember()
		m.options = engine.Options{}
		m.reboot()
		m.attach(func(o *engine.ReplicaOptions) { o.Founder = true })
		g.elect(m)
		m.publish("a", "b", "c")
		overwrites := []string{"a", "b"}
		m.disks.beforeRead.Store(new(func() {
			if len(overwrites) > 0 {
				m.publish(overwrites[0])
				overwrites = overwrites[1:]
			}
		}))
		want(t, "snapshot", m.lookUp(engine.Lookup{Select: engine.LatestOfEach, Subjects: 9, Messages: 9}),
			"3:c 4:a 5:b +0")
		overwrites = []string{"c"}
		want(t, "last message", m.lookUp(latest("c")), "6:c +0")

		release := make(chan struct{})
		go g.exclusively(func() { <-release })
		synctest.Wait()
		m.stream.Append(batchOf("c"))
		q := latest("c")
		group := engine.NewGetGroup(m.stream, []*engine.Lookup{&q})
		q.Now = true
		want(t, "before its commit", m.lookUp(q), engine.ErrNotYet)
		want(t, "last sequence before its commit", m.stream.LastOf([]byte("c")), 7)
		close(release)
		want(t, "reads for an uncommitted message", m.readsDuring(func() {
			want(t, "after its commit", lookUpIn(t, group, 0), "7: +0")
		}), 0)
	})
}

func TestStoreCountsAsSlowAfterTwoSlowReadsInARow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{}, "a")
		for i, test := range []struct {
			delay time.Duration
			slow  bool
		}{{time.Millisecond, false}, {0, false}, {time.Millisecond, false}, {time.Second, true}, {time.Second,
			true}, {}} {
			s.disks.beforeRead.Store(new(func() { time.Sleep(test.delay) }))
			s.lookUp(engine.Lookup{Seq: 1})
			want(t, fmt.Sprint("slow after read ", i), engine.ReadsSlowly(s.stream), test.slow)
			if test.slow {
				want(t, "lookup that must not wait", s.lookUp(engine.Lookup{Seq: 1, Now: true}), engine.ErrNotYet)
			}
		}
	})
}

func TestTimeOfTheFirstMessageOfASharedStoreIsReadOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{Store: "shared"})
		firstTime := func() time.Time {
			at, err := s.stream.FirstTime(t.Context())
			must(t, err)
			return at
		}
		want(t, "of an empty stream", firstTime().IsZero(), true)
		begin := s.clock.Now().UTC()
		s.publish("a")
		s.clock.Advance(time.Second)
		s.publish("b")
		want(t, "reads", s.readsDuring(func() {
			want(t, "times", []time.Time{firstTime(), firstTime()}, []time.Time{begin, begin})
		}), 1)
		must(t, s.stream.Remove(t.Context(), 1, false))
		want(t, "after a removal", firstTime(), begin.Add(time.Second))
	})
}

func TestDamageThatOnlyTheStoreKnowsIsReportedOnRequest(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a", "b", "c")
		s.damage(layout.Messages, corrupt, 1)
		s.damage(layout.Messages, missing, 3)
		want(t, "warnings", s.stream.Warnings(), "[]")
		must(t, s.stream.ReadDamage(t.Context()))
		want(t, "lost", s.stream.Lost().Ranges, "[{1 1}]")
		wantError(t, s.stream.Unavailable(), engine.ErrUnavailable)
		want(t, "warnings", len(s.stream.Warnings()), 2)
	})
}

func TestLookupEndsBeforeAMessageThatTheIndexLacks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, _ := newGroup(t, engine.Settings{}, 0)
		m := g.add(serverWithoutPages(t, engine.Settings{}, "a", "b", "a"))
		g.id = m.stream.ID()
		m.damage(layout.Messages, corrupt, 2)
		m.reboot()
		want(t, "page", m.lookUp(engine.Lookup{Select: engine.From, Messages: 9}), "1:a +1")
		want(t, "filtered", m.lookUp(engine.Lookup{Select: engine.From, Messages: 9, Filters: []string{"a"}}),
			"1:a 3:a +0")
		_, _, err := get(t, m.stream, engine.Lookup{Select: engine.From, Seq: 2, Filters: []string{">"}})
		wantError(t, err, engine.ErrLost)
		want(t, "a later last message", m.lookUp(latest("a")), "3:a +0")

		m.attach()
		g.elect(m)
		other := g.join()
		must(t, other.catchUp(&copySource{from: m}))
		g.wantEqual()
		g.elect(other)
		_, _, err = get(t, other.stream, latest("b"))
		wantError(t, err, engine.ErrUnknownSubject)
	})
}
