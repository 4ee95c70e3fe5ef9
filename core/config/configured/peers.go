package configured

import (
	"cmp"

	"github.com/trellismq/trellis/core/config"
)

const (
	// peerLineFactor is how much longer the control line of another server may be than a client's.
	peerLineFactor     = 16
	defaultControlLine = 4096
)

// Routes reports whether the server has a route listener.
func Routes(o *config.Options) bool { return o.Cluster != nil && o.Cluster.Port != 0 }

// Gateways is false for an empty gateway block, as in nats-server.
func Gateways(o *config.Options) bool {
	return o.Gateway != nil && (o.Gateway.Name != "" || o.Gateway.Port != 0)
}

// Peers reports whether the server is configured for routes or gateways.
func Peers(o *config.Options) bool { return Routes(o) || Gateways(o) }

// ClusterName returns the name that the configuration gives the cluster, or "".
func ClusterName(o *config.Options) string {
	switch {
	case Gateways(o):
		return o.Gateway.Name
	case o.Cluster != nil:
		return o.Cluster.Name
	}
	return ""
}

// PeerControlLine returns the length of the longest control line between servers, in bytes.
func PeerControlLine(o *config.Options) int {
	return peerLineFactor * int(cmp.Or(o.Limits.MaxControlLine, defaultControlLine))
}
