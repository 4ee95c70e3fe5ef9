package configured

import (
	"fmt"

	"github.com/trellismq/trellis/core/config"
)

// insecureTLS finds the tls blocks with which the server accepts any certificate of those that it connects to. Their
// warnings contain the sentences of nats-server, for which log alerts may look.
func insecureTLS(o *config.Options) (found []Weakness) {
	check := func(tls *config.TLS, block, path, peers string) {
		if tls == nil || !tls.Insecure {
			return
		}
		found = append(found, Weakness{
			Pos: o.Pos(block), Name: path + ".insecure",
			Summary: "is set: TLS certificate chain and hostname of " + peers + " will not be verified",
			Advice:  "DO NOT USE IN PRODUCTION! Remove insecure, and set ca_file.",
		})
	}
	if c := o.Cluster; c != nil {
		check(c.TLS, "cluster", "cluster.tls", "solicited routes")
	}
	if g := o.Gateway; g != nil {
		check(g.TLS, "gateway", "gateway.tls", "solicited gateways")
		for i, remote := range g.Remotes {
			check(remote.TLS, "gateway", fmt.Sprintf("gateway.gateways[%d].tls", i), "solicited gateways")
		}
	}
	if l := o.LeafNodes; l != nil {
		check(l.TLS, "leafnodes", "leafnodes.tls", "solicited leafnodes")
		for i, remote := range l.Remotes {
			path := fmt.Sprintf("leafnodes.remotes[%d]", i)
			check(remote.TLS, "leafnodes", path+".tls", "solicited leafnodes")
			if remote.Proxy != nil {
				check(remote.Proxy.TLS, "leafnodes", path+".proxy.tls", "the proxy")
			}
		}
	}
	check(o.Operator.ResolverTLS, "resolver_tls", "resolver_tls", "the account resolver")
	return found
}
