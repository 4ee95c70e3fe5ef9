package node

import (
	"context"

	"github.com/trellismq/trellis/core/certs"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/plugin/wiring"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/monitor"
)

// certificatesComponent owns the listeners' certificates, their OCSP staples and the OCSP checks of peers.
func certificatesComponent(n *Node) module.Component {
	return module.Component{
		Name: "certificates",
		Start: func(ctx context.Context, o *config.Options) error {
			n.certificates = certs.NewKeeper(certs.Environment{
				Log: n.log, Clock: n.clock,
				Report: func(f certs.Finding) { publishOCSPEvent(n, f) },
				Revoked: func(err error) {
					n.log.Errorf("Shutting down: %v", err)
					n.config.Quit()
				},
			})
			module.Provide(n.host, n.certificates)
			return wiring.ApplyInitial(ctx, n.certificates, o)
		},
		Prepare: func(ctx context.Context, old, next *config.Options) (config.Change, error) {
			return n.certificates.Prepare(ctx, old, next)
		},
		Stop:    func(context.Context) { n.certificates.Close() },
		Monitor: func(s *monitor.Source) { s.PeerCache = n.certificates.PeerCache },
	}
}

// publishOCSPEvent reports a failed OCSP check of a peer in the system account.
func publishOCSPEvent(n *Node, f certs.Finding) {
	switch system := n.system.Load(); {
	case system == nil:
	case f.Link != nil:
		system.LinkInvalid(f.Peer, f.Link, f.Reason)
	default:
		system.PeerRejected(f.Peer, f.Reason)
	}
}
