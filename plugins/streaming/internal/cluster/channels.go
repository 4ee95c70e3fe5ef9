package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Channels returns the streams of the channels that this node's registry lists, by name. A follower leaves out those
// that are not open, as during a move to another store. A leader fails instead, since it would take them for deleted.
func (n *Node) Channels(ctx context.Context) (map[string]*engine.Stream, error) {
	stored, err := n.Registry().Load(ctx, "channel.*")
	if err != nil {
		return nil, err
	}
	streams := make(map[string]*engine.Stream)
	for _, listed := range stored.Channels {
		switch c := n.channelReplica(groupID(listed)); {
		case c != nil:
			streams[listed.Name] = c.Stream()
		case n.registryReplica().Leading():
			return nil, fmt.Errorf("channel %q is not open", listed.Name)
		}
	}
	return streams, nil
}

// Create makes a channel on all nodes, and returns its stream when this node, which must lead, can write to it.
func (n *Node) Create(ctx context.Context, name string) (*engine.Stream, error) {
	record, err := n.findChannel(ctx, name) // left by an attempt that has timed out
	if err != nil {
		return nil, err
	}
	if record == nil {
		record = newGroup(name, n.founders(ctx))
		if err := n.Registry().Write(ctx, record); err != nil {
			n.Registry().Forget(record)
			return nil, err
		}
	}
	var opened sync.WaitGroup
	for _, founder := range record.Founders {
		if founder.ID != n.self.ID { // a node that misses the call finds the channel in the registry
			opened.Go(func() { _, _ = call(ctx, n.calls.open, founder.ID, *record) })
		}
	}
	opened.Wait() // so that they can vote at once
	c, err := n.openNew(ctx, record)
	if err != nil {
		return nil, err
	}
	if err := n.awaitWritable(ctx, c); err != nil {
		return nil, err
	}
	return c.Stream(), n.options.Store.ApplyLimits(ctx, name, c.Stream())
}

func (n *Node) findChannel(ctx context.Context, name string) (*registry.Channel, error) {
	stored, err := n.Registry().Load(ctx, registry.Key(&registry.Channel{Name: name}))
	if err != nil || len(stored.Channels) == 0 {
		return nil, err
	}
	return stored.Channels[0], nil
}

// founders returns the voters of the registry, this node first. One that is down gets an incarnation that matches no
// store: it counts for the majority, and is replaced by a new member when it returns.
func (n *Node) founders(ctx context.Context) []registry.Node {
	founders := []registry.Node{n.asFounder()}
	for _, m := range n.registryReplica().Group().Status().Members {
		if !m.Voter || slices.ContainsFunc(founders, func(f registry.Node) bool { return f.ID == m.Server }) {
			continue
		}
		n.mu.Lock()
		incarnation, known := n.incarnations[m.Server]
		n.mu.Unlock()
		if !known {
			incarnation = unknownIncarnation
			if d, err := n.ask(ctx, m.Server); err == nil {
				incarnation = d.Node.Incarnation
			}
		}
		founders = append(founders, registry.Node{ID: m.Server, Incarnation: incarnation})
	}
	return founders
}

const unknownIncarnation = 1<<64 - 1

// awaitWritable returns when this node leads the channels, or no longer leads the cluster.
func (n *Node) awaitWritable(ctx context.Context, channels ...*channelReplica) error {
	for {
		n.mu.Lock()
		changed := n.changed
		n.mu.Unlock()
		if !slices.ContainsFunc(channels, func(c *channelReplica) bool { return !c.Leading() }) {
			return nil
		}
		if !n.registryReplica().Leading() {
			return engine.ErrFollowing
		}
		select {
		case <-changed:
		case <-time.After(searchInterval):
		case <-ctx.Done():
			return fmt.Errorf("stan: waiting for a majority of the nodes: %w", ctx.Err())
		}
	}
}

// Delete removes a channel from the registry, which this node must lead. Each node then deletes its replica.
func (n *Node) Delete(ctx context.Context, name string) error {
	result := make(chan error, 1)
	n.Registry().Remove(&registry.Channel{Name: name}, func(err error) { result <- err })
	select {
	case err := <-result:
		n.poke()
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
