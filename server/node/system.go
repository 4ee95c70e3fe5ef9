package node

import (
	"context"
	"encoding/json"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/system"
)

// systemService publishes server events and serves requests in the system account.
type systemService struct {
	*Node
	cached atomic.Pointer[cachedIdentity]
}

// cachedIdentity is the server's identity and the options it was built from.
type cachedIdentity struct {
	options  *config.Options
	identity *system.Identity
}

func systemComponent(n *Node) module.Component {
	s := &systemService{Node: n}
	return module.Component{
		Name:  "system",
		Start: s.start,
		LameDuck: func() {
			if service := n.system.Load(); service != nil {
				service.LameDuck()
			}
		},
		Stop: func(context.Context) {
			if service := n.system.Load(); service != nil {
				service.Close()
			}
		},
	}
}

func (s *systemService) start(context.Context, *config.Options) error {
	if s.accounts.System() == nil {
		s.reportTracesOfChanges()
		return nil
	}
	options := system.Options{
		Broker: s.broker, Clock: s.clock, Log: s.log,
		Identity:          s.identity,
		Statistics:        func(servers int) any { return s.monitor.Statsz(servers) },
		AccountStatistics: func(account string) (any, bool) { return s.monitor.AccountStat(account) },
		Server:            s.endpoints(),
		Account:           accountEndpoints(s.monitor),
		Reload:            s.Reload,
		WatchRoutes:       s.watchServers(),
	}
	service, err := system.Start(options)
	s.system.Store(service)
	return err
}

// reportTracesOfChanges publishes the traces that a console needs to send a dead letter again. A server without a
// system account reports no others.
func (s *systemService) reportTracesOfChanges() {
	sender := sync.OnceValues(func() (*broker.Service, error) { // most servers never need it
		service, err := s.broker.NewService(broker.ServiceOptions{Name: "traces", Handle: func(*broker.Message) {}})
		if err == nil {
			contract.ServiceOf(service).SendForOthers()
		}
		return service, err
	})
	publish := func(t *msgtrace.Trace) error {
		service, err := sender()
		if err != nil {
			return err
		}
		event, err := json.Marshal(t)
		if err != nil {
			return err
		}
		return service.Publish(t.Account, t.Destination, "", nil, event)
	}
	contract.Of(s.broker).SetChangesHandler(func(t *msgtrace.Trace) {
		if err := publish(t); err != nil {
			s.log.Debugf("Cannot publish a trace on %q: %v", t.Destination, err)
		}
	})
}

// identity returns the same pointer until the options or the cluster name change, as system.Options requires.
func (s *systemService) identity() *system.Identity {
	o, cluster := s.Options(), s.broker.Sessions().ClusterName()
	if cached := s.cached.Load(); cached != nil && cached.options == o && cached.identity.Cluster == cluster {
		return cached.identity
	}
	identity := newIdentity(s.broker, o, cluster)
	s.cached.Store(&cachedIdentity{o, identity})
	return identity
}

func newIdentity(b *broker.Broker, o *config.Options, cluster string) *system.Identity {
	identity := &system.Identity{
		Name: b.Name(), Host: o.Client.Host, ID: b.ID(), Version: broker.NATSVersion,
		Cluster: cluster, Tags: o.Identity.Tags, Metadata: o.Identity.Metadata, FeatureFlags: featureFlags(o),
	}
	if configured.JetStream(o) {
		identity.JetStream, identity.Domain = true, o.JetStream.Domain
	}
	return identity
}

// featureFlags returns the effective value of every known feature flag.
func featureFlags(o *config.Options) map[string]bool {
	flags := maps.Clone(config.KnownFeatureFlags)
	for name := range flags {
		if value, set := o.Identity.FeatureFlags[name]; set {
			flags[name] = value
		}
	}
	return flags
}
