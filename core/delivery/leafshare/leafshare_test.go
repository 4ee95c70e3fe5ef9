package leafshare_test

import (
	"testing"

	"github.com/trellismq/trellis/core/delivery/leafshare"
)

// cluster returns what two leaf servers do with their copies of a message, of which the first has the entry group.
func cluster(random leafshare.Random, renamed bool) (routes [2]leafshare.Route) {
	for i, entry := range []leafshare.Entry{leafshare.EntryHere, leafshare.EntryElsewhere} {
		arrival := leafshare.Arrival{Entry: entry, Random: random}
		routes[i] = leafshare.Decide(leafshare.Facts{Arrival: arrival, Renamed: renamed, Clustered: true})
	}
	return routes
}

var randomSources = []leafshare.Random{leafshare.RandomNone, leafshare.RandomTransform, leafshare.RandomMapping}

func TestPlainSubscribersGetOneCopy(t *testing.T) {
	t.Parallel()
	for _, random := range randomSources {
		for _, renamed := range []bool{false, true} {
			routes := cluster(random, renamed)
			servesOwn := func(r leafshare.Route) bool { return !r.Skip && r.Share&leafshare.NoPlain == 0 }
			servesOther := routes[0].Share&leafshare.ClusterPlain != 0
			if !servesOwn(routes[0]) || servesOther == servesOwn(routes[1]) {
				t.Errorf("random %v, renamed %v: %+v", random, renamed, routes)
			}
		}
	}
}

func TestOnlyTheEntryServerServesTheGroupsOfANewSubject(t *testing.T) {
	t.Parallel()
	for _, random := range randomSources {
		routes := cluster(random, true)
		entry, other := routes[0], routes[1]
		if entry.Groups != leafshare.AllGroups || entry.Share&leafshare.ClusterGroups == 0 {
			t.Errorf("random %v: the entry server has %+v", random, entry)
		}
		if !other.Skip && (other.Groups != leafshare.NoGroups || other.Share&leafshare.NoImports == 0) {
			t.Errorf("random %v: the other server has %+v", random, other)
		}
	}
}

func TestHubsChoiceOfGroupsHoldsForItsOwnSubject(t *testing.T) {
	t.Parallel()
	noEntryServer := leafshare.Decide(leafshare.Facts{Renamed: true, Clustered: true})
	for _, r := range cluster(leafshare.RandomNone, false) {
		if r != noEntryServer || r != (leafshare.Route{Groups: leafshare.NamedGroups}) {
			t.Errorf("got %+v and %+v", r, noEntryServer)
		}
	}
}

func TestSingleServerServesEveryGroupOfANewSubject(t *testing.T) {
	t.Parallel()
	for _, random := range randomSources {
		arrival := leafshare.Arrival{Entry: leafshare.EntryHere, Random: random}
		for renamed, want := range map[bool]leafshare.Groups{true: leafshare.AllGroups, false: leafshare.NamedGroups} {
			got := leafshare.Decide(leafshare.Facts{Arrival: arrival, Renamed: renamed})
			if got != (leafshare.Route{Groups: want}) {
				t.Errorf("random %v, renamed %v: %+v", random, renamed, got)
			}
		}
	}
}

func TestCopyForGroupsOnlyIsSkippedOnceItIsRenamed(t *testing.T) {
	t.Parallel()
	arrival := leafshare.Arrival{Entry: leafshare.EntryElsewhere}
	if r := leafshare.Decide(leafshare.Facts{Arrival: arrival, Share: leafshare.NoPlain, Renamed: true}); !r.Skip {
		t.Errorf("got %+v", r)
	}
}
