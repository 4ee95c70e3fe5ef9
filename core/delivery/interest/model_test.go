package interest_test

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/trellismq/trellis/core/delivery/interest"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

type sub struct {
	facts  interest.Facts
	record interest.Record
	class  interest.Class
	holder string
}

func (s *sub) Facts() interest.Facts {
	facts := s.facts
	facts.Record = &s.record
	return facts
}

func (s *sub) Place() (interest.Class, string) { return s.class, s.holder }

// remote is what another server has learnt. Its keys have no Count.
type remote map[interest.Entry]int

func (r *remote) InterestChanged(changes []interest.Entry) {
	for _, e := range changes {
		count := e.Count
		e.Count = 0
		(*r)[e] = count
		if count == 0 {
			delete(*r, e)
		}
	}
}

func (*remote) EntrySubjectsKnown([]string)   {}
func (*remote) EntrySubjectsChanged([]string) {}

// add counts a subscription the naive way.
func (r remote) add(s *sub, origin string, weight int, marks bool) {
	key := interest.Entry{Subject: s.facts.Subject, Queue: s.facts.Queue, Origin: origin}
	r[key] += weight
	if key.Queue == "" {
		r[key] = 1
	}
	if marks && s.facts.Marked {
		r[interest.Entry{Subject: key.Subject, StreamMark: true}] = 1
	}
}

// search changes random subscriptions, and calls check after each change with those that are open.
func search(t *testing.T, setup func() (update func(*sub, bool), check func(step int, open []*sub))) {
	t.Helper()
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(names ...string) string { return names[random.IntN(len(names))] }
		update, check := setup()
		var open []*sub
		for step := range 100 {
			i := random.IntN(len(open) + 3)
			switch {
			case i >= len(open):
				s := &sub{class: interest.Class(random.IntN(4))}
				s.facts = interest.Facts{Subject: pick("a", "b"), Queue: pick("", "q"), Weight: 1}
				if s.class >= interest.ClassOwnLeaf {
					s.holder = pick("east", "west")
					s.facts.LeafCluster = pick(s.holder, "")
				} else {
					s.facts.Marked = s.facts.Queue == "" && random.IntN(3) == 0
				}
				open = append(open, s)
				update(s, false)
				update(s, false)
			case random.IntN(2) == 0 && open[i].class != interest.ClassLocal && open[i].facts.Queue != "":
				open[i].facts.Weight = 1 + random.IntN(5)
				update(open[i], false)
			default:
				open[i].facts.Closed = true
				update(open[i], true)
				open = slices.Delete(open, i, i+1)
			}
			check(step, open)
			if t.Failed() {
				t.Fatalf("seed %d, step %d", seed, step)
			}
		}
	}
}

func compare(t *testing.T, got, want remote) {
	t.Helper()
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRoutesLearnTheInterestOfClientsAndLeafNodes(t *testing.T) {
	t.Parallel()
	for _, support := range []interest.OriginSupport{interest.NoOrigins, interest.NamedOrigins, interest.AllOrigins} {
		search(t, func() (func(*sub, bool), func(int, []*sub)) {
			var table interest.Local
			table.Track(func() {})
			early := remote{}
			table.Watch(&early, support)
			update := func(s *sub, removed bool) {
				switch s.class {
				case interest.ClassLocal:
					table.Update(s, removed)
					table.UpdateScanned(s) // a scan may find it after it was removed
				case interest.ClassOwnLeaf:
					table.UpdateLeaf(s, removed)
				}
			}
			return update, func(_ int, open []*sub) {
				want, late := remote{}, remote{}
				for _, s := range open {
					origin := s.facts.LeafCluster
					if support == interest.NoOrigins {
						origin = ""
					} else if support == interest.AllOrigins && s.class == interest.ClassOwnLeaf {
						origin = cmp.Or(origin, peerproto.NoOrigin)
					}
					if s.class == interest.ClassLocal || s.class == interest.ClassOwnLeaf {
						want.add(s, origin, s.facts.Weight, true)
					}
				}
				compare(t, early, want)
				table.Watch(&late, support)
				compare(t, late, want)
				table.Unwatch(&late, true)
				compare(t, late, nil)
			}
		})
	}
}

func TestGatewaysLearnWhetherTheClusterHasInterest(t *testing.T) {
	t.Parallel()
	search(t, func() (func(*sub, bool), func(int, []*sub)) {
		var table interest.Cluster
		table.Track(func() {})
		early := remote{}
		table.Watch(&early)
		return func(s *sub, removed bool) { table.Update(s, removed) }, func(_ int, open []*sub) {
			want, late := remote{}, remote{}
			for _, s := range open {
				want.add(s, "", 1, true)
			}
			for key := range want {
				want[key] = 1
			}
			compare(t, early, want)
			cancel := table.Watch(&late)
			compare(t, late, want)
			cancel(true)
			compare(t, late, nil)
		}
	})
}

func TestLeafNodesLearnAllInterestButTheirOwn(t *testing.T) {
	t.Parallel()
	for link, classes := range map[interest.Link][]interest.Class{
		{Holder: "east"}: {
			interest.ClassLocal, interest.ClassServer, interest.ClassOwnLeaf, interest.ClassRemoteLeaf,
		},
		{Holder: "east", Spoke: true}:    {interest.ClassLocal, interest.ClassOwnLeaf},
		{Holder: "east", Isolated: true}: {interest.ClassLocal, interest.ClassServer},
	} {
		search(t, func() (func(*sub, bool), func(int, []*sub)) {
			var table interest.Leafs
			table.Track(func() {})
			early := remote{}
			table.Watch(&early, link)
			return func(s *sub, removed bool) { table.Update(s, removed) }, func(step int, open []*sub) {
				implied := [][]string{nil, {"a"}, {"a", "c"}}[step/7%3]
				table.SetImplied(func() (all, entry []string) { return implied, implied })
				want, late := remote{}, remote{}
				for _, name := range implied {
					want[interest.Entry{Subject: name}] = 1
				}
				for _, s := range open {
					if s.holder != link.Holder && slices.Contains(classes, s.class) {
						want.add(s, "", s.facts.Weight, false)
					}
				}
				compare(t, early, want)
				table.Watch(&late, link)()
				compare(t, late, want)
			}
		})
	}
}

func TestEntryGroupFollowsTheImpliedSubjects(t *testing.T) {
	t.Parallel()
	var table interest.Leafs
	table.Track(func() {})
	table.SetImplied(func() (all, entry []string) { return []string{"a", "r"}, []string{"a"} })
	hub := remote{}
	table.Watch(&hub, interest.Link{Holder: "hub", Spoke: true, EntryGroup: "e"})
	compare(t, hub, remote{{Subject: "a"}: 1, {Subject: "r"}: 1, {Subject: "a", Queue: "e"}: 1})
	table.SetImplied(func() (all, entry []string) { return []string{"b"}, []string{"b"} })
	compare(t, hub, remote{{Subject: "b"}: 1, {Subject: "b", Queue: "e"}: 1})
}
