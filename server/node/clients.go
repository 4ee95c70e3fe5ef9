package node

import (
	"context"
	"net"
	"slices"
	"strconv"

	"github.com/trellismq/trellis/core/certs"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/auth"
)

// clients owns the NATS client listener and its connections.
type clients struct{ *Node }

func clientsComponent(n *Node) module.Component {
	c := clients{n}
	return module.Component{
		Name:    "clients",
		Listen:  c.listen,
		Prepare: c.prepare,
		Stop:    func(context.Context) { n.broker.Shutdown() },
		ListenersDown: func() []string {
			if n.broker.Accepting() {
				return nil
			}
			return []string{"server"}
		},
	}
}

func (c clients) listen(o *config.Options) error {
	if err := c.broker.Start(); err != nil {
		return err
	}
	c.listening.Store(true)
	addr, listening := c.broker.Addr().(*net.TCPAddr)
	if !listening {
		return nil
	}
	c.log.Noticef("Listening for client connections on %s", net.JoinHostPort(o.Client.Host, strconv.Itoa(addr.Port)))
	if o.Client.ProxyProtocol {
		c.log.Noticef("PROXY protocol enabled for client connections")
	}
	c.logTLS(&o.Client)
	return nil
}

func (c clients) logTLS(l *config.Listener) {
	if l.TLS == nil {
		return
	}
	if acceptsPlain(l) {
		c.log.Noticef("TLS available for client connections")
	} else {
		c.log.Noticef("TLS required for client connections")
	}
	if requiresHandshakeFirst(l.TLS) {
		c.log.Warnf(`Clients that are not using "TLS Handshake First" option will fail to connect`)
	}
}

// acceptsPlain reports whether a listener with a tls block also accepts connections without TLS.
func acceptsPlain(l *config.Listener) bool { return l.AllowNonTLS && !requiresHandshakeFirst(l.TLS) }

func requiresHandshakeFirst(t *config.TLS) bool {
	return t.HandshakeFirst.Enabled && t.HandshakeFirst.Fallback == 0
}

// prepare applies the connection limits and TLS settings, and disconnects clients whose keys are no longer pinned.
func (c clients) prepare(_ context.Context, old, next *config.Options) (config.Change, error) {
	change, err := c.broker.Prepare(c.brokerOptions(next))
	if err != nil {
		return nil, err
	}
	return module.OnCommit(func() {
		change.Commit()
		c.closeUnpinned(old.Client.TLS, next.Client.TLS, auth.Standard, auth.Module)
	}), nil
}

// closeUnpinned disconnects the clients of a listener, which have the given types, whose keys a reload no longer pins.
func (n *Node) closeUnpinned(old, next *config.TLS, types ...auth.ConnectionType) {
	if next == nil || len(next.PinnedCerts) == 0 || old != nil && slices.Equal(old.PinnedCerts, next.PinnedCerts) {
		return
	}
	closed := 0
	for _, c := range n.broker.Sessions().Conns() {
		state := c.TLSState()
		if state != nil && slices.Contains(types, c.Type()) && !certs.Pinned(state, next.PinnedCerts) {
			c.Close(session.TLSHandshake)
			closed++
		}
	}
	n.log.Noticef("Disconnect %d clients due to pinned certs reload", closed)
}
