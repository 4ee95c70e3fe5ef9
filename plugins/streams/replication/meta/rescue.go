package meta

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
)

const (
	surveyMethod = "meta.survey"
	rescueMethod = "meta.rescue"
)

// Rescue describes a group that has lost its majority.
type Rescue struct {
	// Account and Stream are empty for the meta group. For NATS Streaming, Stream is a channel or else the registry.
	Account string `json:"account,omitempty"`
	Stream  string `json:"stream,omitempty"`
	// From is the server with the most recent replica, or "" if none is online.
	From string `json:"from,omitempty"`
	// Offline are the servers that are given up.
	Offline []string `json:"offline,omitempty"`
	Done    bool     `json:"done,omitempty"`
	Error   string   `json:"error,omitempty"`
	// Loss is what the rescue gives up, such as "messages after 1500".
	Loss string `json:"loss,omitempty"`
	// Warnings name what is lost besides the changes that only the offline servers had.
	Warnings []string `json:"warnings,omitempty"`
	// Volumes are the servers whose missing or set-aside stores are all that the group waits for.
	Volumes []string `json:"-"`
	// Repair is set, with Error, if the group waits for a store that takes no writes.
	Repair *diagnosis.Condition `json:"repair,omitempty"`
}

// Surveyed is a group, and its replicas on the servers that are online.
type Surveyed struct {
	ID              ID
	Account, Stream string
	Replicas        []consensus.ReplicaState

	holders int // how many servers may have a replica; set only for a stream of this cluster
}

// Restarter restarts a group from its replica on a server, and returns when that leads.
type Restarter func(ctx context.Context, server string, id ID) error

// RescueLost returns those of the groups that cannot elect a leader. Unless restart is nil, it restarts them in order,
// each from its most recent replica, and records the outcomes.
func RescueLost(ctx context.Context, groups []Surveyed, restart Restarter) (found []Rescue) {
	for _, g := range groups {
		plan := recovery.Decide(g.Replicas, recovery.Operator)
		if plan.Action == recovery.None {
			continue
		}
		r := Rescue{
			Account: g.Account, Stream: g.Stream, From: plan.From, Offline: plan.Offline,
			Loss: plan.Condition.Loss, Warnings: plan.Warnings, Volumes: g.awaitedVolumes(plan),
		}
		needsReason := plan.From != "" || restart != nil // a report without a source speaks for itself
		if plan.Action == recovery.Wait && needsReason {
			r.Error = plan.Condition.Error()
		}
		if len(plan.Unwritable) > 0 {
			r.Repair = &plan.Condition
		}
		if restart != nil && r.Error == "" {
			r.apply(ctx, g.ID, restart)
		}
		found = append(found, r)
	}
	return found
}

func (r *Rescue) apply(ctx context.Context, id ID, restart Restarter) {
	err := restart(ctx, r.From, id)
	r.Done = err == nil
	if err != nil {
		r.Error = err.Error()
	}
}

// RescueMeta restarts the meta group from the most recent replica that is online, which it returns. It fails with
// [ErrHasLeader] unless the group has lost its majority. Changes that only the missing servers had are lost.
func (c *Cluster) RescueMeta(ctx context.Context) (from string, err error) {
	survey, err := c.survey(ctx)
	if err != nil {
		return "", err
	}
	found := RescueLost(ctx, []Surveyed{{ID: c.ID(), Replicas: survey[c.ID()]}}, c.restart)
	switch {
	case len(found) == 0:
		return "", ErrHasLeader
	case !found[0].Done:
		return found[0].From, errors.New(found[0].Error)
	}
	return found[0].From, nil
}

// Rescue finds the groups that have lost their majority, the meta group first. If apply is set, it restarts each from
// the most recent replica that is online. What only the missing servers had is then lost, even if they return.
func (c *Cluster) Rescue(ctx context.Context, apply bool) ([]Rescue, error) {
	survey, err := c.survey(ctx)
	if err != nil {
		return nil, err
	}
	var restart Restarter
	if apply {
		restart = c.restart
	}
	found := RescueLost(ctx, []Surveyed{{ID: c.ID(), Replicas: survey[c.ID()]}}, restart)
	if apply && len(found) > 0 {
		if !found[0].Done {
			return found, errors.New(found[0].Error)
		}
		if err := c.await(ctx, func() bool { return c.current }); err != nil {
			return found, err
		}
	}
	return append(found, RescueLost(ctx, groupsOf(c.All(), survey), restart)...), nil
}

// RescueOne is Rescue for one stream, or for the meta group if account and stream are empty. It returns nothing if that
// group can elect a leader.
func (c *Cluster) RescueOne(ctx context.Context, account, stream string, apply bool) ([]Rescue, error) {
	survey, err := c.survey(ctx)
	if err != nil {
		return nil, err
	}
	var restart Restarter
	if apply {
		restart = c.restart
	}
	if account == "" && stream == "" {
		return RescueLost(ctx, []Surveyed{{ID: c.ID(), Replicas: survey[c.ID()]}}, restart), nil
	}
	if err := c.checkSurvey(ctx, survey); err != nil {
		return nil, err
	}
	a := c.Lookup(account, stream)
	if a == nil {
		return nil, fmt.Errorf("account %q has no stream %q", account, stream)
	}
	return RescueLost(ctx, groupsOf([]*Assignment{a}, survey), restart), nil
}

// checkSurvey fails if the meta group has lost its majority. A server that has started without a meta leader has not
// opened its replicas, so the survey may miss the best one of a stream.
func (c *Cluster) checkSurvey(ctx context.Context, survey map[ID][]consensus.ReplicaState) error {
	if len(RescueLost(ctx, []Surveyed{{ID: c.ID(), Replicas: survey[c.ID()]}}, nil)) > 0 {
		return fmt.Errorf("%w: start its servers or rescue it first", ErrNoLeader)
	}
	return nil
}

// groupsOf returns the groups of those streams that have one, ordered by name.
func groupsOf(assignments []*Assignment, survey map[ID][]consensus.ReplicaState) (streams []Surveyed) {
	setAside := func(r consensus.ReplicaState) bool { return r.SetAside }
	for _, a := range assignments {
		if !a.Deleted && (a.Replicated() || slices.ContainsFunc(survey[a.ID], setAside)) {
			streams = append(streams, Surveyed{a.ID, a.Account, a.Name, replicasOf(a, survey), len(a.Holders())})
		}
	}
	slices.SortFunc(streams, func(a, b Surveyed) int {
		return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Stream, b.Stream))
	})
	return streams
}

// replicasOf returns the replicas in a survey that are on the holders of a stream.
func replicasOf(a *Assignment, survey map[ID][]consensus.ReplicaState) []consensus.ReplicaState {
	holders := a.Holders()
	stray := func(r consensus.ReplicaState) bool { return !slices.Contains(holders, r.Server) }
	return slices.DeleteFunc(survey[a.ID], stray)
}

// survey returns the replicas of all groups on the servers that are online.
func (c *Cluster) survey(ctx context.Context) (map[ID][]consensus.ReplicaState, error) {
	c.mu.Lock()
	peers := maps.Clone(c.peers)
	maps.DeleteFunc(peers, func(_ string, p *peer) bool { return !p.member })
	c.mu.Unlock()
	if len(peers) == 0 {
		return nil, errors.New("this server has not joined a JetStream cluster")
	}
	all := make(map[ID][]consensus.ReplicaState)
	for server := range peers {
		var replicas map[ID]consensus.ReplicaState
		body, err := c.network.Call(ctx, server, surveyMethod, nil)
		if err == nil {
			err = json.Unmarshal(body, &replicas)
		}
		if err != nil {
			return nil, fmt.Errorf("asking server %q for its replicas: %w", server, err)
		}
		for id, r := range replicas {
			all[id] = append(all[id], r)
		}
	}
	return all, nil
}

func (c *Cluster) handleSurvey(context.Context, string, []byte) ([]byte, error) {
	replicas := make(map[ID]consensus.ReplicaState)
	for _, group := range c.node.Groups() {
		if c.Observer() && group == c.group.Load() { // the meta group is never restarted from an observer
			continue
		}
		replicas[ID(group.ID())] = group.ReplicaState(c.network.Up)
	}
	return json.Marshal(replicas)
}

// restart implements Restarter.
func (c *Cluster) restart(ctx context.Context, server string, id ID) error {
	_, err := c.network.Call(ctx, server, rescueMethod, id[:])
	return err
}

// handleRescue restarts a group from this server's replica, and returns when that leads.
func (c *Cluster) handleRescue(ctx context.Context, _ string, id []byte) ([]byte, error) {
	select {
	case c.rescuing <- struct{}{}:
		defer func() { <-c.rescuing }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	groups := c.node.Groups()
	i := slices.IndexFunc(groups, func(g *consensus.Group) bool {
		own := g.ID()
		return bytes.Equal(own[:], id)
	})
	if i < 0 {
		return nil, errors.New("the replica is gone")
	}
	return nil, groups[i].RescueLeaderless(ctx, c.network.Up)
}
