package node

import (
	"cmp"
	"context"
	"fmt"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/descriptors"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/option"
)

// The file descriptors that are kept in reserve for each part of a configuration.
const (
	descriptorsPerStore   = 24 // its journal and a few segments, or its database connections
	descriptorsPerPlugin  = 8  // the pipes and sockets of a process, or an authenticator's connections to its backend
	descriptorsPerGateway = 4  // one outgoing connection, and one from each server of a usual cluster
	usualRoutePool        = 3
	usualPeers            = 2 // for a server that lists fewer routes, because the others connect to it
)

// descriptorsComponent sizes the reserve of file descriptors, before any listener opens.
func descriptorsComponent(n *Node) module.Component {
	apply := func(o *config.Options) { n.descriptors.SetNeeds(descriptorNeeds(o, control{n}.UsesEngine(o))) }
	return module.Component{
		Name: "descriptors",
		Start: func(_ context.Context, o *config.Options) error {
			apply(o)
			return nil
		},
		Findings: func(context.Context) []module.Finding {
			if !n.descriptors.IsRefusing() {
				return nil
			}
			return []module.Finding{{
				Name:    "descriptors",
				Summary: fmt.Sprintf("are near the limit of %d, so new clients are refused", descriptors.Limit()),
				Advice:  "Raise the limit of open files with ulimit -n, or with LimitNOFILE under systemd.",
			}}
		},
		Prepare: func(_ context.Context, _, next *config.Options) (config.Change, error) {
			return module.OnCommit(func() { apply(next) }), nil
		},
	}
}

func descriptorNeeds(o *config.Options, usesEngine bool) descriptors.Needs {
	own := descriptorsPerStore*countStores(o, usesEngine) + descriptorsPerPlugin*countPlugins(o)
	if o.LeafNodes != nil {
		own += len(o.LeafNodes.Remotes)
	}
	peers := 0
	if c := o.Cluster; c != nil {
		pool := max(int(cmp.Or(c.PoolSize, usualRoutePool)), 0)
		pinned := 1 + len(c.Accounts) // with the system account
		peers += (pool + pinned) * max(len(c.Routes), usualPeers)
	}
	if o.Gateway != nil {
		peers += descriptorsPerGateway * max(len(o.Gateway.Remotes), usualPeers)
	}
	return descriptors.Needs{Own: own, Peers: peers}
}

func countStores(o *config.Options, usesEngine bool) (stores int) {
	if o.Storage != nil {
		for _, entry := range o.Storage.Fields {
			if entry.Value.Kind == option.Map {
				stores++
			}
		}
	}
	if usesEngine {
		stores = max(stores, 1)
	}
	if o.Streaming != nil && o.JetStream != nil { // it may have a store of its own
		stores++
	}
	return stores
}

// countPlugins counts the authenticators, and the transforms that run outside the server.
func countPlugins(o *config.Options) int {
	plugins := len(o.Auth)
	for _, t := range o.Transforms {
		if t.Process != "" || t.Address != "" {
			plugins++
		}
	}
	return plugins
}
