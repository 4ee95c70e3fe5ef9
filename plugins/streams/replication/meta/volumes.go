package meta

import (
	"context"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
)

// awaitedVolumes returns the servers whose missing or set-aside stores are all that a group waits for. One stand-in is
// enough to make a group wait, so the other empty replicas count too.
func (g *Surveyed) awaitedVolumes(plan recovery.Plan) (servers []string) {
	standsIn := func(r consensus.ReplicaState) bool { return r.SetAside }
	allAnswer := len(plan.Offline) == 0 && len(g.Replicas) == g.holders
	if plan.Action != recovery.Restart || !allAnswer || !slices.ContainsFunc(g.Replicas, standsIn) {
		return nil
	}
	for _, r := range g.Replicas {
		if r.SetAside || r.LastTerm == 0 {
			servers = append(servers, r.Server)
		}
	}
	slices.Sort(servers)
	return servers
}

// ResumeWithoutVolumes rescues those of some streams that wait for nothing but missing or set-aside stores. It returns
// the outcomes.
func (c *Cluster) ResumeWithoutVolumes(ctx context.Context, streams []ID) ([]Rescue, error) {
	survey, err := c.survey(ctx)
	if err != nil {
		return nil, err
	}
	if err := c.checkSurvey(ctx, survey); err != nil {
		return nil, err
	}
	var assignments []*Assignment
	for _, id := range streams {
		if a := c.Get(id); a != nil {
			assignments = append(assignments, a)
		}
	}
	awaitsNoVolume := func(g Surveyed) bool {
		return len(g.awaitedVolumes(recovery.Decide(g.Replicas, recovery.Operator))) == 0
	}
	return RescueLost(ctx, slices.DeleteFunc(groupsOf(assignments, survey), awaitsNoVolume), c.restart), nil
}
