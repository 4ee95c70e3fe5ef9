package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// stalePlacements warns of the streams whose placement no server matches any more, as after a cluster was renamed. They
// serve, but can get no new replica. The streams with one placement share a finding.
func (e *Evidence) stalePlacements() (findings []Finding) {
	if !e.hasMetaLeader() {
		return nil
	}
	streams := make(map[string][]string) // by the description of their placement
	for _, a := range e.Assignments {
		matches := func(s meta.Server) bool { return a.Placement.Matches(&s.ServerInfo) }
		// A stream that has lost all its servers has a finding of its own.
		if a.Deleted || slices.ContainsFunc(e.Servers, matches) || len(e.members(a.Holders())) == 0 {
			continue
		}
		wanted := describePlacement(a.Placement)
		streams[wanted] = append(streams[wanted], diagnosis.StreamName(a.Account, a.Name))
	}
	for _, wanted := range slices.Sorted(maps.Keys(streams)) {
		findings = append(findings, Finding{Name: Placement, Condition: diagnosis.Warn(
			fmt.Sprintf("of %s asks for %s, which no server has, so no replica can be added or replaced",
				shortList(streams[wanted]), wanted),
			"Edit each stream's placement, or remove it. The servers' clusters are: "+e.clusters()+".")})
	}
	return findings
}

func describePlacement(p meta.Placement) string {
	switch {
	case len(p.Tags) == 0:
		return fmt.Sprintf("cluster %q", p.Cluster)
	case p.Cluster == "":
		return fmt.Sprintf("the tags %q", p.Tags)
	}
	return fmt.Sprintf("cluster %q with the tags %q", p.Cluster, p.Tags)
}

// clusters lists the clusters of the members.
func (e *Evidence) clusters() string {
	names := make(map[string]bool)
	for _, s := range e.Servers {
		names[strconv.Quote(s.Cluster)] = true
	}
	return shortList(slices.Collect(maps.Keys(names)))
}
