package broker

import (
	"time"

	"github.com/trellismq/trellis/core/account"
)

// Overview holds the server-wide statistics of /varz.
type Overview struct {
	Start time.Time
	Host  string // of the client listener, as configured
	Port  int    // of the client listener, as bound
	// ConnectURLs are the URLs that clients are given.
	ConnectURLs  []string
	AuthRequired bool

	Connections int    // open client connections
	Accepted    uint64 // client connections since the start
	// ClientIn and ClientOut are the traffic from and to clients.
	ClientIn, ClientOut account.Traffic

	SlowConsumers    int64
	StaleConnections int64 // closed for not answering PING
	Stalls           int64 // times that a producer was stalled
	Subscriptions    int   // in all accounts
}

// Overview returns the current statistics. It delays no connection.
func (b *Broker) Overview() Overview {
	in, out := b.sessions.Traffic()
	info := b.nats.Info()
	o := Overview{
		Start: b.started, Host: b.options.Host, Port: b.nats.Port(),
		ConnectURLs: info.ConnectURLs, AuthRequired: info.AuthRequired,
		Connections: b.sessions.Len(), Accepted: b.sessions.Accepted(),
		ClientIn: account.Traffic(in), ClientOut: account.Traffic(out),
		SlowConsumers: b.SlowConsumers(), StaleConnections: b.nats.StaleConnections(), Stalls: b.dispatcher.Stalls(),
	}
	for _, a := range b.dispatcher.ActiveAccounts() {
		o.Subscriptions += a.Interest().Count()
	}
	return o
}

// SlowConsumers returns the number of slow consumers since the start.
func (b *Broker) SlowConsumers() int64 { return b.sessions.SlowConsumers() }
