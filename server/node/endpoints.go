package node

import (
	"errors"

	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/system"
)

// endpoints returns the server endpoints of all components.
func (n *Node) endpoints() []system.Endpoint {
	var all []system.Endpoint
	for _, c := range n.components {
		if c.Endpoints != nil {
			all = append(all, c.Endpoints()...)
		}
	}
	return all
}

// noOptions is the body of a request that takes no options.
type noOptions struct{}

// raftzOptions is the body of a RAFTZ request.
type raftzOptions struct {
	Account string `json:"account"`
	Group   string `json:"group"`
}

// serverEndpoints returns the standard $SYS.REQ.SERVER monitoring endpoints.
func (n *Node) serverEndpoints() []system.Endpoint {
	m := n.monitor
	return []system.Endpoint{
		system.About("VARZ", func(noOptions) (any, error) { return m.Varz(), nil }),
		system.About("CONNZ", func(o monitor.ConnzOptions) (any, error) { return m.Connz(o) }),
		system.About("SUBSZ", func(o monitor.SubszOptions) (any, error) { return m.Subsz(o) }),
		system.About("ROUTEZ", func(o monitor.RoutezOptions) (any, error) { return m.RoutezWith(o), nil }),
		system.About("GATEWAYZ", func(o monitor.GatewayzOptions) (any, error) { return m.GatewayzWith(o), nil }),
		system.About("LEAFZ", func(o monitor.LeafzOptions) (any, error) { return m.LeafzWith(o), nil }),
		system.About("ACCOUNTZ", func(o monitor.AccountzOptions) (any, error) { return m.Accountz(o) }),
		system.About("JSZ", func(o monitor.JszOptions) (any, error) {
			z, err := m.Jsz(o)
			if errors.Is(err, monitor.ErrNotLeader) {
				return nil, system.ErrSilent
			}
			return z, err
		}),
		system.About(wiring.Streamz.Serve(m.Streamz)).Slowly(),
		system.About(wiring.Consumerz.Serve(m.Consumerz)).Slowly(),
		system.About(wiring.Transferz.Serve(m.Transferz)).Slowly(),
		system.About(wiring.Build.Serve(func(struct{}) (buildinfo.Build, error) { return buildinfo.Current(), nil })),
		system.About("HEALTHZ", func(o monitor.HealthzOptions) (any, error) { return m.Healthz(o), nil }),
		system.About("EXPVARZ", func(noOptions) (any, error) { return m.Variables(), nil }),
		system.About("IPQUEUESZ", func(o monitor.IPQueueszOptions) (any, error) { return m.IPQueuesz(o), nil }),
		system.About("RAFTZ", func(o raftzOptions) (any, error) {
			if n.raftGroups != nil {
				if groups := n.raftGroups(o.Account, o.Group); groups != nil {
					return groups, nil
				}
			}
			return struct{}{}, nil
		}),
	}
}

// allAccounts is the account token that selects every account in a STATZ request.
const allAccounts = "PING"

// accountEndpoints returns the $SYS.REQ.ACCOUNT monitoring endpoints.
func accountEndpoints(m *monitor.Monitor) []system.AccountEndpoint {
	return []system.AccountEndpoint{
		system.AboutAccount("CONNZ", func(account string, o monitor.ConnzOptions) (any, error) {
			o.Account = account
			return m.Connz(o)
		}),
		system.AboutAccount("SUBSZ", func(account string, o monitor.SubszOptions) (any, error) {
			o.Account, o.Subscriptions = account, true
			return m.Subsz(o)
		}),
		system.AboutAccount("LEAFZ", func(account string, o monitor.LeafzOptions) (any, error) {
			o.Account = account
			return m.LeafzWith(o), nil
		}),
		system.AboutAccount("JSZ", func(account string, o monitor.JszOptions) (any, error) {
			return m.JetStreamOf(account, o)
		}),
		system.AboutAccount("INFO", func(account string, _ noOptions) (any, error) {
			z, err := m.Accountz(monitor.AccountzOptions{Account: account})
			if err != nil {
				return nil, err
			}
			return z.Account, nil
		}),
		system.AboutAccount("STATZ", func(account string, o monitor.AccstatzOptions) (any, error) {
			if account != allAccounts {
				o.Accounts = []string{account}
			}
			z := m.Accstatz(o)
			if len(z.Accounts) == 0 {
				return nil, system.ErrSilent
			}
			return z, nil
		}),
	}
}
