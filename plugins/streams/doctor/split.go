package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// side is the connected servers that have one cluster ID.
type side struct {
	Cluster // as the server with the most streams sees it
	servers []string
	staying []string // those that were not told to join another cluster
}

// sides returns the clusters of the connected servers. The one with the oldest stream is first.
func (e *Evidence) sides() (sides []*side) {
	for _, r := range e.Reports {
		if r.Cluster == nil || r.Cluster.ID == (meta.ID{}) {
			continue
		}
		i := slices.IndexFunc(sides, func(s *side) bool { return s.ID == r.Cluster.ID })
		if i < 0 {
			i = len(sides)
			sides = append(sides, new(side))
		}
		s := sides[i]
		if r.Cluster.Streams >= s.Streams {
			s.Cluster = *r.Cluster
		}
		s.servers = append(s.servers, r.Server)
		slices.Sort(s.servers)
		if r.Cluster.Next == (meta.ID{}) {
			s.staying = append(s.staying, r.Server)
		}
	}
	slices.SortFunc(sides, func(a, b *side) int {
		return cmp.Or(
			cmp.Compare(min(len(b.staying), 1), min(len(a.staying), 1)),
			cmp.Compare(min(b.Streams, 1), min(a.Streams, 1)), a.Oldest.Compare(b.Oldest),
			cmp.Compare(len(b.Members), len(a.Members)), slices.Compare(a.servers, b.servers),
		)
	})
	return sides
}

// splitClusters describes each cluster, if the connected servers have founded several.
func (e *Evidence) splitClusters() (findings []Finding) {
	sides := e.sides()
	if len(sides) < 2 {
		return nil
	}
	first := sides[0]
	summary := fmt.Sprintf("is split into %d clusters", len(sides))
	if first.Streams > 0 {
		summary += "; the original data is on " + servers(first.servers)
	}
	findings = []Finding{{Name: Metadata, Condition: diagnosis.Wait("an operator", summary,
		"Keep "+first.name()+", and give up the others.")}}
	findings = append(findings, first.finding(sides[1]))
	for _, s := range sides[1:] {
		findings = append(findings, s.finding(first))
	}
	// The first is never given up for a cluster that is empty, or that is itself given up.
	if sides[1].Streams == 0 || len(sides[1].staying) < len(sides[1].servers) {
		findings[1].Remedy = Remedy{}
	}
	return findings
}

func (s *side) name() string { return "cluster:" + s.ID.String() }

// finding describes a cluster, whose servers can join another.
func (s *side) finding(other *side) Finding {
	f := Finding{Name: s.name(), Condition: diagnosis.Wait("an operator", "has "+servers(s.servers), "")}
	if len(s.staying) == 0 {
		f.Summary += ", and was given up"
		f.Advice = "Restart " + list(s.servers) + "."
		return f
	}
	f.Remedy = Remedy{Action: Rejoin, Servers: s.servers, ID: other.ID}
	f.Loss = "its metadata and deployed transforms"
	if s.Streams == 0 {
		f.Summary += ", and no stream"
		return f
	}
	f.Summary += fmt.Sprintf("; streams: %d, the oldest from %s", s.Streams, s.Oldest.UTC().Format(time.RFC3339))
	f.Loss += "; of its streams, only those with one replica and a free name and subjects are served again"
	return f
}
