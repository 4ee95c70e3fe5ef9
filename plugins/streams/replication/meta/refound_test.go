package meta

import (
	"testing"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
)

func TestNewServerJoinsAClusterUnlessAllArePresentWithoutItsMetadata(t *testing.T) {
	t.Parallel()
	old := ID{1}
	for name, c := range map[string]struct {
		other *Topology
		want  ID
	}{
		"the other has metadata, or an earlier release": {nil, old},
		"a route does not answer":                       {&Topology{Unanswered: 1}, old},
		"a server sends no status":                      {&Topology{Peers: []string{"c"}}, old},
		"a gateway does not answer":                     {&Topology{Clusters: []string{"far"}}, old},
		"only the ID is left":                           {&Topology{}, ID{}},
	} {
		statuses := map[string]status{"a": {Topology: &Topology{}}, "b": {ClusterID: old, Topology: c.other}}
		if got := clusterToJoin(statuses, []string{"b"}, ID{}); got != c.want {
			t.Errorf("%s: it joins %s, want %s", name, got, c.want)
		}
	}
}

func TestFoundersLoseTheirMajorityOnlyToServersOnOtherVolumes(t *testing.T) {
	t.Parallel()
	founders := []consensus.Member{
		{Server: "a", Incarnation: 1}, {Server: "b", Incarnation: 1}, {Server: "c", Incarnation: 1},
	}
	kept, replaced := status{Info: ServerInfo{Incarnation: 1}}, status{Info: ServerInfo{Incarnation: 2}}
	if lostMajority(founders, map[string]status{"a": kept, "b": replaced}) {
		t.Error("a founder that is down counts as replaced")
	}
	if !lostMajority(founders, map[string]status{"a": kept, "b": replaced, "c": replaced}) {
		t.Error("one founder of three counts as a majority")
	}
}
