package monitor

// GatewayzOptions select the connections and the details of a [Gatewayz].
type GatewayzOptions struct {
	Name                string `json:"name"` // of one cluster
	Accounts            bool   `json:"accounts"`
	AccountName         string `json:"account_name"`  // of one account; implies Accounts
	Subscriptions       bool   `json:"subscriptions"` // with Accounts
	SubscriptionsDetail bool   `json:"subscriptions_detail"`
}

// Gatewayz lists the connections to other clusters, by the name of the cluster.
type Gatewayz struct {
	envelope
	Name     string                     `json:"name,omitempty"`
	Host     string                     `json:"host,omitempty"`
	Port     int                        `json:"port,omitempty"`
	Outbound map[string]RemoteGateway   `json:"outbound_gateways"`
	Inbound  map[string][]RemoteGateway `json:"inbound_gateways"`
}

// RemoteGateway is one connection to another cluster.
type RemoteGateway struct {
	Configured bool      `json:"configured"`
	Connection *ConnInfo `json:"connection,omitempty"`
	// GatewayAccounts is nil unless it was asked for.
	*GatewayAccounts
}

// GatewayAccounts are the accounts whose interest crosses a gateway connection.
type GatewayAccounts struct {
	Accounts []GatewayAccount `json:"accounts,omitempty"`
}

// GatewayAccount is one account on a gateway connection. Only outbound connections have subscriptions.
type GatewayAccount struct {
	Name         string      `json:"name"`
	Mode         string      `json:"interest_mode"`
	Threshold    int         `json:"interest_only_threshold,omitempty"`
	NumSubs      int         `json:"num_subs,omitempty"`
	NumQueueSubs int         `json:"num_queue_subs,omitempty"`
	Subs         []string    `json:"subscriptions_list,omitempty"`
	SubsDetail   []SubDetail `json:"subscriptions_list_detail,omitempty"`
}

func answerGatewayz(m *Monitor, q *query) (any, error) {
	o := GatewayzOptions{Name: q.text("gw_name"), AccountName: q.text("acc_name")}
	o.Subscriptions, o.SubscriptionsDetail = q.detail("subs")
	o.Accounts = q.flag("accs")
	if q.err != nil {
		return nil, q.err
	}
	return m.GatewayzWith(o), nil
}

// Gatewayz lists the connections to other clusters without their accounts.
func (m *Monitor) Gatewayz() *Gatewayz { return m.GatewayzWith(GatewayzOptions{}) }

// GatewayzWith lists the connections to other clusters.
func (m *Monitor) GatewayzWith(o GatewayzOptions) *Gatewayz {
	g := m.source.gateways(o)
	z := &Gatewayz{envelope: m.envelope(), Outbound: map[string]RemoteGateway{}, Inbound: map[string][]RemoteGateway{}}
	if g == nil {
		return z
	}
	z.Name = g.Settings.Name
	z.Host = g.Settings.Host
	z.Port = g.Settings.Port
	for _, c := range g.Connections {
		info := c.Connection
		info.Uptime, info.Idle = Uptime(z.Now.Sub(info.Start)), Uptime(z.Now.Sub(info.LastActivity))
		switch {
		case o.Name != "" && o.Name != c.Cluster:
		case c.Outbound:
			z.Outbound[c.Cluster] = c.RemoteGateway
		default:
			z.Inbound[c.Cluster] = append(z.Inbound[c.Cluster], c.RemoteGateway)
		}
	}
	if o.Name != "" && len(z.Outbound) == 0 {
		z.Outbound = nil // as in nats-server
	}
	return z
}
