package meta

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
)

// A server adopts a cluster's ID before it has copied the metadata. If the servers that had the metadata lose their
// volumes meanwhile, nothing is left of the cluster but that ID. Once every server is present and says so, each forgets
// the ID, and they found a cluster with a new one.
//
// Restarting the old group instead would make a volume that returns discard its replica. With a new ID that volume is
// a second cluster, which keeps everything until an operator decides.

// lacksMetadata reports whether a server has nothing of any cluster's metadata.
func (s *status) lacksMetadata() bool { return s.Topology != nil }

// checkMetadataLost returns nil if all servers are present and none has metadata. Otherwise it names the obstacle.
func checkMetadataLost(statuses map[string]status, linked []string) error {
	for _, name := range slices.Sorted(maps.Keys(statuses)) {
		if s := statuses[name]; !s.lacksMetadata() {
			return fmt.Errorf("server %q may have it", name)
		}
	}
	_, err := chooseFounders(statuses, linked, false)
	return err
}

// clusterToJoin is existingCluster, unless nothing is left of that cluster but its ID.
func clusterToJoin(statuses map[string]status, linked []string, promised ID) ID {
	if checkMetadataLost(statuses, linked) == nil {
		return ID{}
	}
	return existingCluster(statuses, promised)
}

// MetadataWait says why a server that has a cluster ID and no metadata does not found a new cluster. It returns nil if
// the server has metadata, or if a connected one may.
func (c *Cluster) MetadataWait() error {
	statuses, linked := withoutObservers(c.name, c.knownStatuses(), c.network.Peers())
	for _, s := range statuses {
		if !s.lacksMetadata() {
			return nil
		}
	}
	return checkMetadataLost(statuses, linked)
}

// leaveIfMetadataLost is the bootstrap's step for a server whose replica is open. It tells the others whether that is
// empty, and forgets the cluster ID if all are.
func (b *bootstrap) leaveIfMetadataLost(ctx context.Context) error {
	if !b.isUnused() {
		b.shareTopology(nil)
		return nil
	}
	b.moving.Lock()
	defer b.moving.Unlock()
	topology := b.topology()
	if topology.Extends || !b.storesNoMetadata(ctx) {
		b.shareTopology(nil)
		return nil
	}
	b.shareTopology(&topology)
	if checkMetadataLost(withoutObservers(b.name, b.knownStatuses(), b.network.Peers())) != nil {
		return nil
	}
	return b.leave(ctx)
}

// isUnused reports whether the replica has applied no decision, and cannot take part in an election that succeeds.
func (b *bootstrap) isUnused() bool {
	b.Cluster.mu.Lock()
	id, decided := b.identity, b.state.cluster.Revision > 0
	b.Cluster.mu.Unlock()
	if decided || id.Observer || id.Next != (ID{}) {
		return false
	}
	group := b.Status()
	switch {
	case group.Leader != "" || group.Err != nil:
		return false
	case len(id.Founders) == 0:
		return group.Applied == 0
	}
	return group.Generation == 0 && lostMajority(id.Founders, b.knownStatuses())
}

// lostMajority reports whether so many founders have returned on other volumes that the rest cannot elect a leader.
func lostMajority(founders []consensus.Member, statuses map[string]status) bool {
	replaced := func(m consensus.Member) bool {
		s, known := statuses[m.Server]
		return known && s.Info.Incarnation != m.Incarnation
	}
	remaining := slices.DeleteFunc(slices.Clone(founders), replaced)
	return len(remaining) <= len(founders)/2
}

// storesNoMetadata reports whether the store is known to hold no replicated document, not even a damaged one. The
// caller holds Cluster.moving.
func (c *Cluster) storesNoMetadata(ctx context.Context) bool {
	keys, err := (*machine)(c).storedKeys(ctx)
	return err == nil && len(keys) == 0
}

// leave closes the replica, and forgets the cluster ID unless a copy has arrived meanwhile. It deletes nothing, so the
// replica keeps its vote if the server joins that cluster again. The caller holds Cluster.moving.
func (b *bootstrap) leave(ctx context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	old := b.currentIdentity()
	err := b.group.Load().Close(ctx)
	_, closing := b.writer.Close(ctx)
	b.group.Store(nil)
	if err != nil || closing != nil || !b.storesNoMetadata(ctx) {
		return errors.Join(err, closing)
	}
	b.setOffering(b.hasStreams)
	if err := b.saveIdentity(ctx, identity{Moves: old.Moves}); err != nil {
		return err
	}
	b.log.Warn("All servers are present, and none has the metadata of the JetStream cluster; founding a new one",
		"old_cluster_id", old.Cluster)
	return nil
}
