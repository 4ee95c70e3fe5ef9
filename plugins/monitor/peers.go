package monitor

// Gateways and leaf nodes are not implemented, so their lists are empty.

// Gatewayz is the connections to other clusters (monitoring, gatewayz).
type Gatewayz struct {
	envelope
	Outbound map[string]RemoteGateway   `json:"outbound_gateways"`
	Inbound  map[string][]RemoteGateway `json:"inbound_gateways"`
}

// RemoteGateway is one connection to another cluster.
type RemoteGateway struct{}

func answerGatewayz(m *Monitor, q *query) (any, error) {
	q.detail("subs")
	q.flag("accs")
	if q.err != nil {
		return nil, q.err
	}
	return m.Gatewayz(), nil
}

// Gatewayz lists the connections to other clusters.
func (m *Monitor) Gatewayz() *Gatewayz {
	return &Gatewayz{envelope: m.envelope(), Outbound: map[string]RemoteGateway{}, Inbound: map[string][]RemoteGateway{}}
}

// Leafz is the leaf node connections (monitoring, leafz).
type Leafz struct {
	envelope
	NumLeafs int        `json:"leafnodes"`
	Leafs    []LeafInfo `json:"leafs"`
}

// LeafInfo is one leaf node connection.
type LeafInfo struct{}

func answerLeafz(m *Monitor, q *query) (any, error) {
	q.flag("subs")
	if q.err != nil {
		return nil, q.err
	}
	return m.Leafz(), nil
}

// Leafz lists the leaf node connections.
func (m *Monitor) Leafz() *Leafz { return &Leafz{envelope: m.envelope(), Leafs: []LeafInfo{}} }
