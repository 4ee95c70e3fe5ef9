package changeover

import (
	"fmt"
	"slices"
	"testing"

	"github.com/trellismq/trellis/plugins/migration/natsstore"
)

// offerOf returns the offer of a former server of five that has the given streams, up to a last sequence.
func offerOf(id string, last uint64, replicas int, names ...string) *offer {
	d := &directory{ID: id}
	for _, name := range names {
		s := replica(id, last, last)
		s.Account, s.Name = "A", name
		s.Config = fmt.Appendf(nil, `{"num_replicas":%d}`, replicas)
		d.Replicas = append(d.Replicas, storedReplica{Stream: s})
	}
	return &offer{Digest: id, Wanted: true, Servers: 5, Directories: []*directory{d}}
}

func TestStreamsStayOnTheirServersAndShareTheLeaderships(t *testing.T) {
	t.Parallel()
	names := []string{"1", "2", "3", "4", "5", "6"}
	g := gather(map[string]*offer{
		"a": offerOf("a", 1, 1, "single"), "b": offerOf("b", 8, 3, names...), "c": offerOf("c", 9, 3, names...),
		"d": offerOf("d", 9, 3, names...), "e": offerOf("e", 0, 0),
	})
	leads := make(map[string]int)
	for _, s := range g.layOut() {
		want := []string{"b", "c", "d"}
		if s.name == "single" {
			want = []string{"a"}
		}
		if !slices.Equal(slices.Sorted(slices.Values(s.servers)), want) || s.importer == "b" {
			t.Errorf("stream %s goes from %s to %v", s.name, s.importer, s.servers)
		}
		leads[s.servers[0]]++
	}
	if !g.complete() || leads["b"] != 2 || leads["c"] != 2 || leads["d"] != 2 {
		t.Errorf("complete: %t; leaderships: %v", g.complete(), leads)
	}
}

func TestNeitherACopyNorAnEmptyServerStandsInForAMissingDirectory(t *testing.T) {
	t.Parallel()
	offers := map[string]*offer{"empty": nil}
	for _, id := range []string{"a", "b", "c", "d"} {
		offers[id] = offerOf(id, 1, 1)
	}
	offers["a"].Directories = append(offers["a"].Directories, &directory{ID: "b", Peer: "copy of b"})
	if gather(offers).complete() {
		t.Error("four directories are taken for five")
	}
	offers["a"].Directories = append(offers["a"].Directories, &directory{ID: "e", Peer: "copy of e"})
	if g := gather(offers); !g.complete() || g.directories[4].heir != "empty" {
		t.Errorf("the fifth directory is %+v", g.directories[4])
	}
}

func TestNothingIsImportedUnlessAServerIsToldTo(t *testing.T) {
	t.Parallel()
	o := offerOf("a", 1, 1, "S")
	o.Wanted = false
	o.Directories[0].Meta = &natsstore.Meta{Streams: []*natsstore.Assignment{{Name: "M", Memory: true}}}
	if streams := gather(map[string]*offer{"a": o}).layOut(); len(streams) > 0 {
		t.Errorf("got %v", streams)
	}
}
