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

	"github.com/trellismq/trellis/internal/replication/consensus"
)

const (
	surveyMethod = "meta.survey"
	rescueMethod = "meta.rescue"
)

// Rescue describes a group that has lost its majority.
type Rescue struct {
	// Account and Stream are empty for the meta group.
	Account string `json:"account,omitempty"`
	Stream  string `json:"stream,omitempty"`
	// From is the server with the most recent replica, or "" if none is online.
	From string `json:"from,omitempty"`
	// Offline are the servers that are given up.
	Offline []string `json:"offline,omitempty"`
	Done    bool     `json:"done,omitempty"`
	Error   string   `json:"error,omitempty"`
}

// RescueMeta restarts the meta group from the most recent replica that is online, which it returns. It fails with
// [ErrHasLeader] unless the group has lost its majority. Changes that only the missing servers had are lost.
func (c *Cluster) RescueMeta(ctx context.Context) (from string, err error) {
	survey, err := c.survey(ctx)
	if err != nil {
		return "", err
	}
	r, lost := judge(survey[c.ID()])
	if !lost {
		return "", ErrHasLeader
	}
	return r.From, c.rescue(ctx, c.ID(), &r)
}

// Rescue finds the groups that have lost their majority, the meta group first. If apply is set, it restarts each from
// the most recent replica that is online. What only the missing servers had is then lost, even if they return.
func (c *Cluster) Rescue(ctx context.Context, apply bool) (found []Rescue, err error) {
	survey, err := c.survey(ctx)
	if err != nil {
		return nil, err
	}
	if r, lost := judge(survey[c.ID()]); lost {
		if apply {
			if err = c.rescue(ctx, c.ID(), &r); err == nil {
				err = c.await(ctx, func() bool { return c.current })
			}
		}
		if found = append(found, r); err != nil {
			return found, err
		}
	}
	streams := slices.DeleteFunc(c.All(), func(a *Assignment) bool { return a.Deleted || !a.Replicated() })
	slices.SortFunc(streams, func(a, b *Assignment) int {
		return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Name, b.Name))
	})
	for _, a := range streams {
		r, lost := judge(replicasOf(a, survey))
		if !lost {
			continue
		}
		if r.Account, r.Stream = a.Account, a.Name; apply {
			_ = c.rescue(ctx, a.ID, &r) // the error is in r, and the other streams may still be saved
		}
		found = append(found, r)
	}
	return found, nil
}

// replicasOf returns the replicas in a survey that are on the holders of a stream.
func replicasOf(a *Assignment, survey map[ID][]consensus.ReplicaState) []consensus.ReplicaState {
	holders := a.Holders()
	stray := func(r consensus.ReplicaState) bool { return !slices.Contains(holders, r.Server) }
	return slices.DeleteFunc(survey[a.ID], stray)
}

// judge reports whether the replicas that are online cannot elect a leader, and chooses the most recent one.
func judge(replicas []consensus.ReplicaState) (r Rescue, lost bool) {
	r.From, r.Offline, lost = consensus.PlanRescue(replicas)
	return r, lost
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

// rescue restarts a group on r.From, and records the outcome in r.
func (c *Cluster) rescue(ctx context.Context, id ID, r *Rescue) (err error) {
	if r.From == "" {
		err = errors.New("no server that is online has a replica")
	} else {
		_, err = c.network.Call(ctx, r.From, rescueMethod, id[:])
	}
	if r.Done = err == nil; err != nil {
		r.Error = err.Error()
	}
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
