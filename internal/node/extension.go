package node

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/mesh/leaf"
	"github.com/trellismq/trellis/internal/replication/meta"
	"github.com/trellismq/trellis/internal/replication/transport"
)

// This file decides whether a leaf node extends its hub's JetStream domain.

const (
	willExtend = "will_extend"
	noExtend   = "no_extend"
)

func hasExtensionHint(o *config.Options, hint string) bool {
	return jetStreamEnabled(o) && strings.EqualFold(o.JetStream.ExtensionHint, hint)
}

func systemAccountName(o *config.Options) string { return cmp.Or(o.System.Account, account.System) }

// mayExtend reports whether the configuration asks to join the hub's JetStream cluster. A cluster with a domain does so
// by default; a single server, and a cluster without a domain, only with will_extend.
func mayExtend(o *config.Options) bool {
	if !jetStreamEnabled(o) || o.LeafNodes == nil || o.System.Disabled || hasExtensionHint(o, noExtend) {
		return false
	}
	system, hinted := systemAccountName(o), hasExtensionHint(o, willExtend)
	if domain, set := o.DefaultJSDomain[system]; set && domain == "" {
		return false
	}
	if !hinted && (!hasPeers(o) || o.JetStream.Domain == "") {
		return false
	}
	return slices.ContainsFunc(o.LeafNodes.Remotes, func(r *config.Remote) bool {
		return r.Account == system && (hinted || !r.Disabled) &&
			!slices.ContainsFunc(slices.Concat(r.DenyImports, r.DenyExports), deniesReplication)
	})
}

// deniesReplication reports whether a deny entry covers the replication subjects of Trellis or of nats-server.
func deniesReplication(entry string) bool {
	return subject.SubsetOf(transport.Subjects, entry) || subject.SubsetOf("$NRG.>", entry)
}

// hasPeers reports whether the server is configured for routes or gateways.
func hasPeers(o *config.Options) bool { return clustered(o) || hasGateways(o) }

// placementCluster returns the cluster name by which streams are placed on this server. A single leaf node uses its own
// name.
func placementCluster(o *config.Options) string {
	if !hasPeers(o) {
		return o.Identity.Name
	}
	return configuredClusterName(o)
}

// validateExtension refuses what a single server cannot extend a domain with. active is nil at the start.
func validateExtension(o, active *config.Options) error {
	switch {
	case hasPeers(o):
	case mayExtend(o) && o.Identity.Name == "":
		return errors.New("jetstream cluster requires `server_name` to be set")
	case active != nil && jetStreamEnabled(active) && jetStreamEnabled(o) && mayExtend(active) != mayExtend(o):
		return errors.New("config reload not supported for adding or removing the system account's remote " +
			"of a server with extension_hint: will_extend; restart the server")
	}
	return nil
}

// extension returns this server's part in extending a domain, for the handshake of a leaf node connection.
func (n *Node) extension() (e leaf.Extension) {
	r := n.Replication()
	if r == nil || !mayExtend(n.Options()) {
		return e
	}
	if e.Wanted = r.Meta.ID() == (meta.ID{}) || r.Meta.Observer(); !e.Wanted {
		e.Obstacle = "this server already has a JetStream cluster of its own, and keeps it with its streams"
	}
	return e
}

// discoverServers looks for the JetStream servers behind a new connection.
func (n *Node) discoverServers() {
	if r := n.Replication(); r != nil {
		r.Transport.Discover()
	}
}

// waitsForHub reports whether a server without a cluster ID must wait for that of its hub.
func (n *Node) waitsForHub(o *config.Options) bool {
	leafs := n.Leafs()
	return mayExtend(o) && (leafs == nil || !leafs.ExtensionRefused(systemAccountName(o)))
}

// disconnectedAccounts returns the accounts for which jetstream_cluster_migrate is in effect now.
func (n *Node) disconnectedAccounts() []string {
	if leafs := n.Leafs(); leafs != nil {
		return leafs.DisconnectedAccounts()
	}
	return nil
}

// followExtension keeps the leaf node connections in line with the server's role in the meta group.
func (n *Node) followExtension(o *config.Options, m *meta.Cluster) (stop func(), err error) {
	if m.Observer() && hasExtensionHint(o, noExtend) {
		return nil, errors.New("extension_hint is no_extend, but this server has joined its hub's JetStream cluster: " +
			"remove the hint, or leave the domain as docs/guides/clusters/leafnodes.md describes")
	}
	if !mayExtend(o) || m.ID() != (meta.ID{}) {
		return func() {}, nil
	}
	return m.Observe(func() {
		if leafs := n.Leafs(); leafs != nil && n.Replication() != nil {
			leafs.ReviewExtension()
		}
	}), nil
}
