package engine_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
)

// lookUpWays has the two ways to run a lookup.
var lookUpWays = map[string]func(*testing.T, *server, engine.Lookup) string{
	"alone": func(_ *testing.T, s *server, q engine.Lookup) string { return s.lookUp(q) },
	"grouped": func(t *testing.T, s *server, q engine.Lookup) string {
		return lookUpIn(t, engine.NewGetGroup(s.stream, []*engine.Lookup{&q}), 0)
	},
}

func TestLookupCountsWhatAShortPageLeavesOut(t *testing.T) {
	t.Parallel()
	all := engine.Lookup{Select: engine.From, Messages: 4, Count: true}
	each := engine.Lookup{Select: engine.LatestOfEach, Messages: 9, Subjects: 9}
	shortPages := func(s *server) { s.disks.pageRecords.Store(2) }
	removing := func(seqs ...uint64) func(*server) {
		return func(s *server) { s.duringNextRead(func() { s.remove(seqs...) }) }
	}
	lacking := func(seq uint64) func(*server) {
		return func(s *server) {
			log := layout.StreamID(s.stream.ID()).Log(layout.Messages)
			s.write("main", storage.Op{Kind: storage.Remove, Log: log,
				Ranges: []storage.Range{{First: seq, Last: seq}}})
		}
	}
	for name, test := range map[string]struct {
		lookup  engine.Lookup
		prepare func(*server)
		want    string
	}{
		"short pages":             {all, shortPages, "1:a 2:b +3"},
		"short pages of each":     {each, shortPages, "2:b 3:c +2"},
		"damage":                  {all, func(s *server) { s.damage(layout.Messages, corrupt, 3) }, "1:a 2:b +3"},
		"a gap in the store":      {all, lacking(3), "1:a 2:b +3"},
		"all are removed":         {all, removing(1, 2, 3, 4), "5:d +0"},
		"the last one is removed": {latest("a"), removing(4), "1:a +0"},
		"the only one is removed": {engine.Lookup{Seq: 2}, removing(2), "not found"},
		"a subject goes back":     {each, removing(4), "1:a 2:b 3:c 5:d +0"},
		"a subject goes back in short pages": {each, func(s *server) {
			shortPages(s)
			removing(2)(s)
		}, "3:c 4:a +1"},
	} {
		for way, lookUp := range lookUpWays {
			subtest(t, name+"/"+way, func(t *testing.T) {
				s := serverWithoutPages(t, engine.Settings{}, "a", "b", "c", "a", "d")
				test.prepare(s)
				want(t, "result", lookUp(t, s, test.lookup), test.want)
			})
		}
	}
}

func TestGroupReadsFurtherPagesForItsLaterLookups(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{})
		s.appendAll(batchOf(strings.Repeat("a ", 600)))
		for pageRecords, reads := range map[int64]int{0: 2, 100: 6} {
			s.disks.pageRecords.Store(pageRecords)
			var lookups []*engine.Lookup
			for seq := range uint64(600) {
				lookups = append(lookups, &engine.Lookup{Seq: seq + 1})
			}
			want(t, "reads", s.readsDuring(func() {
				g := engine.NewGetGroup(s.stream, lookups)
				for i := range lookups {
					want(t, "result", lookUpIn(t, g, i), fmt.Sprint(i+1, ": +0"))
				}
			}), reads)
		}
	})
}

func TestGroupServesNothingFromBeforeAFailedWrite(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{}, "a")
		var g *engine.GetGroup
		s.withoutCommits(func() {
			s.stream.Append(batchOf("b"))
			s.disks.untilFail.Store(1)
			s.stream.Append(batchOf("a"))
			g = engine.NewGetGroup(s.stream, []*engine.Lookup{new(latest("a")), {Seq: 3}})
		})
		s.elapse(time.Second)
		g.Prefetch(t.Context())
		want(t, "results", []string{lookUpIn(t, g, 0), lookUpIn(t, g, 1)}, "[1:a +0 not found]")
	})
}

func TestOnlyLastValuesOfPersistentStoresAreCached(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		store  string
		lookup engine.Lookup
		reads  int
	}{
		"last value": {"main", latest("a"), 1}, "by sequence": {"main", engine.Lookup{Seq: 1}, 3},
		"volatile": {"volatile", latest("a"), 3},
	} {
		for way, lookUp := range lookUpWays {
			subtest(t, name+"/"+way, func(t *testing.T) {
				if !fastpath.Enabled("value-cache") {
					t.Skip("the cache is turned off")
				}
				s := serverWithoutPages(t, engine.Settings{Store: test.store}, "a")
				want(t, "reads", s.readsDuring(func() {
					for range 3 {
						want(t, "result", lookUp(t, s, test.lookup), "1:a +0")
					}
				}), test.reads)
				must(t, s.engine.UnloadStore(t.Context(), test.store))
				want(t, "cached bytes of a closed stream", s.engine.CachedValueBytes(), 0)
			})
		}
	}
}

func TestPagesOfLastValuesShareOneSearch(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{})
		for i := range 100 {
			s.publish(fmt.Sprint("a.", i))
		}
		q := engine.Lookup{Select: engine.LatestOfEach, Filters: []string{"a.*"}, Messages: 2, Subjects: 100}
		searches := func(wanted string) bool {
			before := s.stream.Steps()
			want(t, "page", s.lookUp(q), wanted)
			return s.stream.Steps()-before >= 50
		}
		want(t, "the first page searches", searches("1:a.0 2:a.1 +98"), true)
		q.Seq = 3
		for range 3 {
			s.elapse(100 * time.Millisecond)
			want(t, "the next page searches", searches("3:a.2 4:a.3 +96"), false)
		}
		s.elapse(3 * time.Second)
		want(t, "a late page searches", searches("3:a.2 4:a.3 +96"), true)
		q.Subjects = 99
		want(t, "with a lower limit", s.lookUp(q), engine.ErrTooMany)
		s.remove(3)
		want(t, "after a change", s.lookUp(q), "4:a.3 5:a.4 +95")
		q.Bytes = len("a.3body of a.3")
		want(t, "with a limit of bytes", s.lookUp(q), "4:a.3 +96")
		_, result, _ := get(t, s.stream, q)
		want(t, "result", result, engine.LookupResult{Left: 96, UpTo: 100, Subjects: 99})
	})
}

func TestLookupThatMustNotWaitLoadsNoPage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, strings.Fields(strings.Repeat("a b ", 15))...)
		s.reboot()
		s.stream.EvictPages()
		q := engine.Lookup{Select: engine.From, Seq: 9, Filters: []string{"b"}, Now: true}
		want(t, "at once", s.lookUp(q), engine.ErrNotYet)
		q.Now = false
		want(t, "in a group", lookUpWays["grouped"](t, s, q), "10:b +0")
	})
}

func TestLookupsByTimePassOverLostMessagesAndFailInAnOutage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{})
		begin := s.clock.Now()
		for _, subject := range []string{"a", "b", "c", "d"} {
			s.publish(subject)
			s.elapse(time.Second)
		}
		since := engine.Lookup{Select: engine.From, Since: begin.Add(3 * time.Second)}
		before := engine.Lookup{Select: engine.LatestOfEach, Before: begin.Add(time.Second), Messages: 9}
		for way, lookUp := range lookUpWays {
			want(t, way, []string{lookUp(t, s, since), lookUp(t, s, before)}, "[4:d +0 1:a +0]")
		}
		s.damage(layout.Messages, corrupt, 1)
		first, err := s.stream.FirstTime(t.Context())
		want(t, "time of the first readable message", []any{first.Sub(begin), err}, "[1s <nil>]")
		want(t, "since", s.lookUp(since), "4:d +0")
		s.damage(layout.Messages, corrupt, 2, 3, 4)
		first, err = s.stream.FirstTime(t.Context())
		want(t, "time without a readable message", []any{first.IsZero(), err}, "[true <nil>]")

		s.disks.down.Store(true)
		_, err = s.stream.FirstTime(t.Context())
		wantError(t, err, engine.ErrUnavailable)
		for _, q := range []engine.Lookup{since, before} {
			_, _, err := get(t, s.stream, q)
			wantError(t, err, engine.ErrUnavailable)
		}
	})
}

func TestMirrorGivesUpASlowSearchByTime(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{})
		s.appendAll(batchOf(strings.Repeat("a ", 256)))
		s.elapse(time.Second)
		s.publish("b")
		mirror := engine.ConsumerSettings{Start: engine.StartAtTime, StartTime: s.clock.Now(), Hidden: true}
		if reads := s.readsDuring(func() { s.consumer("near the end", mirror) }); reads > 3 {
			t.Errorf("the search has taken %d reads", reads)
		}
		s.duringNextRead(func() {
			time.Sleep(9 * time.Second)
			s.disks.down.Store(true)
		})
		_, err := s.stream.AddConsumer(t.Context(), "slow", mirror, nil)
		want(t, "error", err, "the store is too slow for a search by time")
	})
}

func TestListingsAreCompleteAndEndOnRequest(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const messages = 8400 // which leave more gaps than one chunk has
		s := serverWithoutPages(t, engine.Settings{})
		s.appendAll(batchOf(strings.Repeat("a gone b gone ", messages/4)))
		s.purge(engine.Purge{Filter: "gone"})
		next := uint64(2)
		must(t, s.stream.VisitGaps(func(gap storage.Range) bool {
			if gap != (storage.Range{First: next, Last: next}) {
				t.Fatalf("the gap %v comes in place of %d", gap, next)
			}
			next += 2
			return true
		}))
		want(t, "end of the gaps", next, messages+2)
		visits := 0
		s.stream.Gaps(func(storage.Range) bool { visits++; return false })
		s.stream.Subjects(">", func([]byte, uint64) bool { visits++; return false })
		want(t, "visits of listings that end at once", visits, 2)
	})
}

func TestDeclarationListsWhatIsUnavailableInItsRange(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		declaration engine.Declaration
		slow        bool
		want        string
	}{
		"all":            {want: "{[[2 3] [6 6]] 0}"},
		"from":           {declaration: engine.Declaration{First: 3}, want: "{[[3 3] [6 6]] 0}"},
		"up to":          {declaration: engine.Declaration{Last: 2}, want: "{[[2 2]] 0}"},
		"only readable":  {declaration: engine.Declaration{First: 4, Last: 5}, want: "{[] 0}"},
		"beyond the end": {declaration: engine.Declaration{First: 6, Last: 99}, want: "{[[6 6]] 0}"},
		"out of time":    {declaration: engine.Declaration{First: 2, Last: 3}, slow: true, want: "{[[2 2]] 3}"},
	} {
		for _, apply := range []bool{false, true} {
			subtest(t, fmt.Sprint(name, " applied ", apply), func(t *testing.T) {
				s := serverWithoutPages(t, engine.Settings{}, "a", "a", "a", "a", "a", "a")
				s.damage(layout.Messages, missing, 2, 3, 6)
				s.damage(layout.Messages, corrupt, 5)
				if test.slow {
					s.duringNextRead(func() { s.clock.Advance(time.Second) })
				}
				declaration := test.declaration
				declaration.Apply = apply
				writes := s.writesDuring(func() {
					result, err := s.stream.DeclareLost(t.Context(), declaration)
					must(t, err)
					want(t, "result", result, test.want)
				})
				declares := apply && test.want != "{[] 0}"
				want(t, "is written", len(writes) > 0, declares)
				want(t, "is logged", s.log.count("an operator has declared it") == 1, declares)
			})
		}
	}
}

func TestStreamWithoutItsIndexReportsItsSizeAndResumesAtADeclaration(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{Overhead: 7, Duplicates: time.Hour}, "a", "b")
		s.try("c", withID("c"))
		s.remove(1)
		state := s.stream.State()
		state.Subjects = 0
		s.damage(layout.Messages, missing, 2)
		s.reboot()
		s.elapse(30 * time.Second)
		want(t, "state", s.stream.State(), state)
		wantError(t, s.stream.VisitGaps(func(storage.Range) bool { return true }), engine.ErrUnavailable)
		_, err := s.stream.DeclareLost(t.Context(), engine.Declaration{Apply: true})
		must(t, err)
		want(t, "events", s.happened(), "[stopped 0 resumed 0]")
		want(t, "retry", s.outcomes(batchOf("c#c")), "3d")
	})
}

func TestEveryOneOfManyLostMessagesIsReadAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{})
		s.appendAll(batchOf(strings.Repeat("a ", 80)))
		for seq := uint64(2); seq <= 80; seq += 2 {
			s.damage(layout.Messages, corrupt, seq)
		}
		must(t, s.stream.ReadDamage(t.Context()))
		want(t, "reported", s.log.count("every copy is damaged") > 0, true)
		if reads := s.readsDuring(func() { s.elapse(5 * time.Second) }); reads == 0 || reads > 20 {
			t.Errorf("five seconds have taken %d reads", reads)
		}
		last := recordID{layout.StreamID(s.stream.ID()).Log(layout.Messages), 80}
		s.disks.edit(func() { delete(s.disks.damaged, last) })
		s.elapse(15 * time.Second)
		want(t, "lost", len(s.stream.Lost().Ranges), 39)
	})
}

func TestShortPageEndsBeforeAMessageThatTheStoreLeavesOut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{}, "a", "b", "c", "d", "e")
		log := layout.StreamID(s.stream.ID()).Log(layout.Messages)
		s.write("main", storage.Op{Kind: storage.Remove, Log: log, Ranges: []storage.Range{{First: 2, Last: 2}}})
		s.disks.pageRecords.Store(2)
		want(t, "page", s.lookUp(engine.Lookup{Select: engine.From, Messages: 9}), "1:a +4")
		_, _, err := get(t, s.stream, engine.Lookup{Select: engine.From, Seq: 2, Messages: 9})
		wantError(t, err, engine.ErrUnavailable)
	})
}
