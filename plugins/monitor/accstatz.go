package monitor

import (
	"slices"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
)

// AccstatzOptions select the accounts of an [Accstatz].
type AccstatzOptions struct {
	Accounts []string `json:"accounts"`       // empty: all
	Unused   bool     `json:"include_unused"` // include those without connections
}

// Accstatz is the traffic of accounts (monitoring, accstatz).
type Accstatz struct {
	envelope
	Accounts []AccountStat `json:"account_statz"`
}

// AccountStat is the traffic of one account: received from its connections, and
// sent to them.
type AccountStat struct {
	Account       string      `json:"acc"`
	Name          string      `json:"name"`
	Conns         int         `json:"conns"`
	LeafNodes     int         `json:"leafnodes"`
	TotalConns    int         `json:"total_conns"`
	NumSubs       uint32      `json:"num_subscriptions"`
	Sent          AccountData `json:"sent"`
	Received      AccountData `json:"received"`
	SlowConsumers int64       `json:"slow_consumers"`
}

// AccountData is a count of messages and bytes, with the shares of connections to other servers.
type AccountData struct {
	MsgBytes
	Gateways MsgBytes `json:"gateways"`
	Routes   MsgBytes `json:"routes"`
	Leafs    MsgBytes `json:"leafs"`
}

// MsgBytes is a number of messages and of their bytes.
type MsgBytes struct {
	Msgs  int64 `json:"msgs"`
	Bytes int64 `json:"bytes"`
}

func answerAccstatz(m *Monitor, q *query) (any, error) {
	o := AccstatzOptions{Unused: q.flag("unused")}
	if q.err != nil {
		return nil, q.err
	}
	return m.Accstatz(o), nil
}

// Accstatz returns the traffic of accounts, ordered by name.
func (m *Monitor) Accstatz(o AccstatzOptions) *Accstatz {
	z := &Accstatz{envelope: m.envelope(), Accounts: []AccountStat{}}
	for _, a := range m.source.Broker.InspectAccounts() {
		if len(o.Accounts) > 0 && !slices.Contains(o.Accounts, a.Name) {
			continue
		}
		if a.Connections+a.LeafNodes > 0 || o.Unused {
			z.Accounts = append(z.Accounts, m.accountStat(&a))
		}
	}
	return z
}

func (m *Monitor) accountStat(a *broker.AccountState) AccountStat {
	stat := AccountStat{
		Account: a.Name, Name: a.Label, Conns: a.Connections, LeafNodes: a.LeafNodes, TotalConns: a.Connections +
			a.LeafNodes,
		NumSubs: uint32(a.Interest.Subscriptions), SlowConsumers: a.SlowConsumers,
		Sent: AccountData{MsgBytes: msgBytes(a.Sent)}, Received: AccountData{MsgBytes: msgBytes(a.Received)},
	}
	if active := contract.Of(m.source.Broker).ActiveAccount(a.Name); active != nil {
		stat.Sent.Routes, stat.Received.Routes = peerTraffic(active, broker.KindRouter)
		stat.Sent.Gateways, stat.Received.Gateways = peerTraffic(active, broker.KindGateway)
		stat.Sent.Leafs, stat.Received.Leafs = peerTraffic(active, broker.KindLeaf)
	}
	return stat
}

func peerTraffic(a *contract.Account, kind broker.Kind) (sent, received MsgBytes) {
	out, in := a.PeerTraffic(kind)
	return MsgBytes{out.Messages, out.Bytes}, MsgBytes{in.Messages, in.Bytes}
}

func msgBytes(t account.Traffic) MsgBytes { return MsgBytes{Msgs: t.Messages, Bytes: t.Bytes} }
