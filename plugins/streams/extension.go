package streams

import (
	"errors"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/mesh/leaf"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// This file decides whether a leaf node extends its hub's JetStream domain.

// placementCluster returns the cluster name by which streams are placed on this server. A single leaf node uses its own
// name, which the streams of earlier releases refer to.
func placementCluster(o *config.Options) string {
	if !configured.Peers(o) {
		return o.Identity.Name
	}
	return configured.ClusterName(o)
}

// placementAlias returns the name that the cluster block of a single leaf node gives it as well, or "".
func placementAlias(o *config.Options) string {
	if configured.Peers(o) {
		return ""
	}
	return configured.ClusterName(o)
}

// validateExtension refuses what a single server cannot extend a domain with. active is nil at the start.
func validateExtension(o, active *config.Options) error {
	switch {
	case configured.Peers(o):
	case configured.MayExtend(o) && o.Identity.Name == "":
		return errors.New("jetstream cluster requires `server_name` to be set")
	case active != nil && configured.JetStream(active) && configured.JetStream(o) &&
		configured.MayExtend(active) != configured.MayExtend(o):
		return errors.New("config reload not supported for adding or removing the system account's remote " +
			"of a server with extension_hint: will_extend; restart the server")
	}
	return nil
}

// Extension implements [wiring.MetaGroup].
func (s *replicationService) Extension() (e leaf.Extension) {
	r := s.Replication()
	if r == nil || !configured.MayExtend(s.Options()) {
		return e
	}
	e.Wanted = r.Meta.ID() == (meta.ID{}) || r.Meta.Observer()
	if !e.Wanted {
		e.Obstacle = "this server already has a JetStream cluster of its own, and keeps it with its streams"
	}
	return e
}

// Discover implements [wiring.MetaGroup].
func (s *replicationService) Discover() {
	if r := s.Replication(); r != nil {
		r.Transport.Discover()
	}
}

// waitsForHub reports whether a server without a cluster ID must wait for that of its hub.
func (s *replicationService) waitsForHub(o *config.Options) bool {
	leafs := s.Leafs()
	return configured.MayExtend(o) && (leafs == nil || !leafs.ExtensionRefused(configured.SystemAccount(o)))
}

// disconnectedAccounts returns the accounts for which jetstream_cluster_migrate is in effect now.
func (s *replicationService) disconnectedAccounts() []string {
	if leafs := s.Leafs(); leafs != nil {
		return leafs.DisconnectedAccounts()
	}
	return nil
}

// followExtension keeps the leaf node connections in line with the server's role in the meta group.
func (s *replicationService) followExtension(o *config.Options, m *meta.Cluster) (stop func(), err error) {
	if m.Observer() && configured.ExtensionHint(o, configured.NoExtend) {
		return nil, errors.New("extension_hint is no_extend, but this server has joined its hub's JetStream cluster: " +
			"remove the hint, or leave the domain as docs/guides/clusters/leafnodes.md describes")
	}
	if !configured.MayExtend(o) || m.ID() != (meta.ID{}) {
		return func() {}, nil
	}
	return m.Observe(func() {
		if leafs := s.Leafs(); leafs != nil && s.Replication() != nil {
			leafs.ReviewExtension()
		}
	}), nil
}
