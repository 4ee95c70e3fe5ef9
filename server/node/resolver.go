package node

import (
	"context"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/accounts"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/system"
)

// resolverComponent applies account JWT updates to connections and, in operator mode, serves the $SYS requests that
// look up, update and delete account JWTs.
func resolverComponent(n *Node) module.Component {
	return module.Component{
		Name: "resolver",
		Start: func(_ context.Context, o *config.Options) error {
			logOperators(n.log, o)
			n.jwtAccounts.Watch(n.broker)
			return n.serveClaims(o)
		},
		Prepare: func(_ context.Context, old, next *config.Options) (config.Change, error) {
			if !configured.OperatorMode(old) || !configured.OperatorMode(next) {
				return nil, nil
			}
			if servesAlike(old.Operator.Resolver, next.Operator.Resolver) {
				return nil, nil
			}
			return module.OnCommit(func() {
				if err := n.serveClaims(next); err != nil {
					n.log.Errorf("Cannot serve the requests about account JWTs: %v", err)
				}
			}), nil
		},
	}
}

// serveClaims serves the requests that the configured resolver takes, in place of those of an earlier one.
func (n *Node) serveClaims(o *config.Options) error {
	system := n.accounts.System()
	if !configured.OperatorMode(o) || system == nil {
		return nil
	}
	r := o.Operator.Resolver
	return n.jwtAccounts.Serve(n.broker, accounts.ServeOptions{
		Role: resolverRole(r), System: system.Name(), Interval: resolverInterval(r), Timeout: r.Timeout,
		Others:        n.otherServers,
		ExpectsOthers: configured.Peers(o) || o.LeafNodes != nil && len(o.LeafNodes.Remotes) > 0,
		Server: func() any {
			identity := newIdentity(n.broker, n.Options(), n.broker.Sessions().ClusterName())
			return resolverServerInfo{identity, identity.JetStream, n.clock.Now().UTC()}
		},
	})
}

// servesAlike reports whether serveClaims does the same for two resolvers.
func servesAlike(a, b *config.Resolver) bool {
	return resolverRole(a) == resolverRole(b) && resolverInterval(a) == resolverInterval(b) && a.Timeout == b.Timeout
}

// otherServers returns how many servers may answer a JWT lookup. A new peer has a route before its first heartbeat.
func (n *Node) otherServers() (count int) {
	if r := n.Router(); r != nil {
		count = len(r.Servers())
	}
	if service := n.system.Load(); service != nil {
		count = max(count, len(service.Peers()))
	}
	return count
}

// resolverServerInfo identifies the server in the resolver's responses.
type resolverServerInfo struct {
	*system.Identity
	JetStream bool      `json:"jetstream"`
	Time      time.Time `json:"time"`
}

func resolverRole(r *config.Resolver) accounts.Role {
	switch r.Type {
	case config.ResolverFull:
		return accounts.Full
	case config.ResolverCache:
		return accounts.Cache
	}
	return accounts.Reader
}

// resolverInterval returns how often stored JWTs are checked; 0 selects the default. A cache checks twice per TTL.
func resolverInterval(r *config.Resolver) time.Duration {
	if half := r.TTL / 2; half > 0 {
		return min(half, time.Minute)
	}
	return r.Interval
}

// logOperators logs the trusted operators.
func logOperators(log Logger, o *config.Options) {
	operators, err := ReadOperators(o)
	if err != nil || len(operators) == 0 {
		return // Resolve has reported any error
	}
	log.Noticef("Trusted Operators")
	for _, operator := range operators {
		log.Noticef("  System  : %q", operator.SystemAccount)
		log.Noticef("  Operator: %q", operator.Name)
		log.Noticef("  Issued  : %v", operator.Issued)
		if operator.Expires.IsZero() {
			log.Noticef("  Expires : Never")
		} else {
			log.Noticef("  Expires : %v", operator.Expires)
		}
	}
}
