package peer

import (
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// EstablishOutbound is Establish for a solicited gateway connection, which sends messages and receives interest. It
// returns the receiver of those messages.
func (c *Conn) EstablishOutbound(r Remote, link *delivery.GatewayLink, p Policy) *delivery.Target {
	r.gateway = link
	c.Establish(r)
	c.SetPolicy(p)
	return &c.target
}

// EstablishInbound is Establish for an accepted gateway connection, which receives messages and announces the interest
// of the whole cluster, whose name is given.
func (c *Conn) EstablishInbound(r Remote, cluster string, p Policy) {
	x := &c.interest
	x.mu.Lock()
	x.gateway = &gatewayAnnouncers{cluster: cluster, cancel: make(map[*delivery.Account]func(bool))}
	x.mu.Unlock()
	c.Establish(r)
	c.SetPolicy(p)
}

// gatewayAnnouncers is the state of an inbound gateway connection. It is guarded by interest.mu.
type gatewayAnnouncers struct {
	cluster string
	cancel  map[*delivery.Account]func(withdraw bool)
}

// announce starts or ends the announcement of an account, depending on whether it is active.
func (g *gatewayAnnouncers) announce(c *Conn, a *delivery.Account) {
	switch active, cancel := c.host.account(a.Name()) == a, g.cancel[a]; {
	case active && cancel == nil:
		info := peerproto.Info{
			Gateway: g.cluster, GatewayCommand: peerproto.GatewayInterestStart, GatewayAccount: []byte(a.Name()),
		}
		c.Send(info.Line())
		c.host.dispatcher.TrackForGateways(a)
		g.cancel[a] = a.WatchForGateway(&announcer{conn: c, account: a, permissions: c.interest.policy.Permissions})
		info.GatewayCommand = peerproto.GatewayInterestComplete
		c.Send(info.Line())
	case !active && cancel != nil:
		delete(g.cancel, a)
		cancel(true)
	}
}

func (g *gatewayAnnouncers) close() {
	if g != nil {
		for _, cancel := range g.cancel {
			cancel(false)
		}
	}
}

// refusesInterest closes an inbound gateway connection, on which interest only goes out, and reports whether it did.
func (c *Conn) refusesInterest() bool {
	inbound := c.config.Kind == delivery.KindGateway && !c.config.Solicited
	if inbound {
		c.Fail(ProtocolViolation, "interest received on an inbound gateway connection")
	}
	return inbound
}

// RouteTo returns the connection that carries an account to the server whose ID has the given [replypath.Hash], or
// nil.
func (h *Host) RouteTo(server []byte, a *delivery.Account) *delivery.Target {
	h.mu.Lock()
	defer h.mu.Unlock()
	for c := range h.mu.established {
		if c.remote.Load().hash == string(server) && c.interest.announces(a) {
			return &c.target
		}
	}
	return nil
}

func (x *interestExchange) announces(a *delivery.Account) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.announcers[a] != nil
}
