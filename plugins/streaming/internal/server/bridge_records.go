package server

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streaming/internal/cluster"
	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
)

// The nodes of a cluster get a bridge entry one at a time. A leader that lacks the entry would take the channel for
// deleted, so a leader that has it records that in the registry. A leader without the entry then keeps the channel's
// subscriptions and refuses its requests, until no node has the entry.

// bridgeCheckInterval is the time between two questions to the other nodes about their bridge entries.
const bridgeCheckInterval = time.Second

// missingBridge is a recorded bridge for which this server has no entry.
type missingBridge struct {
	*registry.Bridge
	groups []*registry.Group // of the channel, if it has moved to the stream
}

func (b *missingBridge) refusal() error {
	return fmt.Errorf("stan: channel %q is bridged to stream %q, but the leader has no bridge entry for it",
		b.Channel, b.Stream)
}

func (s *service) noteMissingBridges(recorded []*registry.Bridge) {
	s.missingBridges = make(map[string]*missingBridge)
	for _, b := range recorded {
		if s.Cluster != nil && s.Bridge[b.Channel] == "" {
			s.missingBridges[b.Channel] = &missingBridge{Bridge: b}
		}
	}
}

// recordBridges must precede the move of a channel, and its first subscription.
func (s *service) recordBridges(ctx context.Context) error {
	if s.Cluster == nil {
		return nil
	}
	var records []registry.Record
	for name, stream := range s.Bridge {
		records = append(records, &registry.Bridge{Channel: name, Stream: stream})
	}
	return s.shared.Registry.Write(ctx, records...)
}

// watchMissingBridgesLocked forgets each missing bridge once all nodes have answered that they have no entry for it.
func (s *service) watchMissingBridgesLocked() {
	node, isClustered := s.backend.(*cluster.Node)
	missing := slices.Collect(maps.Values(s.missingBridges))
	if !isClustered || len(missing) == 0 {
		return
	}
	for _, b := range missing {
		if s.channels[b.Channel] == nil {
			s.Log.Warn(fmt.Sprintf("Channel %q is bridged to stream %q, but this node has no bridge entry for it. The "+
				"channel is refused until this node has the entry, or all nodes run without it", b.Channel, b.Stream))
		}
	}
	s.tasks.Go(func() {
		for {
			if bridged, err := node.BridgedElsewhere(s.ctx); err == nil {
				missing = s.forgetBridges(missing, bridged)
			}
			if len(missing) == 0 || !wait.SleepOn(s.ctx, s.Clock, bridgeCheckInterval) {
				return
			}
		}
	})
}

// forgetBridges removes the records and the subscriptions of the bridges that no node has, and returns the others.
func (s *service) forgetBridges(missing []*missingBridge, bridged []string) (left []*missingBridge) {
	for _, b := range missing {
		if slices.Contains(bridged, b.Channel) {
			left = append(left, b)
			continue
		}
		s.whileServing(func() {
			s.removeOrphans(b.groups)
			s.shared.Registry.Delete(b.Bridge)
			delete(s.missingBridges, b.Channel)
		})
	}
	return left
}
