package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/core/certs"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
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

// refuseLostCertificate refuses a reload to a tls block that needs a certificate and has none. A server can start with
// these blocks, so one that already runs without the certificate can still reload.
func refuseLostCertificate(old, next *config.Options) error {
	if lacksClientPortCertificate(next) && !lacksClientPortCertificate(old) {
		return errors.New("the tls block needs cert_file and key_file")
	}
	if old.Gateway == nil || next.Gateway == nil {
		return nil
	}
	for _, before := range old.Gateway.Remotes {
		for _, after := range next.Gateway.Remotes {
			if before.Name == after.Name && lacksCertificate(after.TLS) && !lacksCertificate(before.TLS) {
				return fmt.Errorf("the tls block of remote gateway %q needs cert_file and key_file", after.Name)
			}
		}
	}
	return nil
}

// lacksClientPortCertificate reports whether the top-level tls block needs a certificate and has none. Behind a proxy
// that ends TLS, a block without one only tells the clients that TLS is available.
func lacksClientPortCertificate(o *config.Options) bool {
	if !lacksCertificate(o.Client.TLS) {
		return false
	}
	return !acceptsPlain(&o.Client) || o.Monitoring.TLSPort != 0
}

// lacksCertificate reports whether there is a tls block, and it has no certificate.
func lacksCertificate(t *config.TLS) bool {
	return t != nil && t.Store.Name == "" && len(t.Certificates) == 0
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
