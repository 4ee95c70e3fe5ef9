package vnet

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

// The local ports of outbound connections.
const (
	firstDialPort = 40000
	dialPorts     = 25000
)

// Host is one run of a machine. It implements hostnet.Network.
type Host struct {
	network *Network
	name    string
	ip      netip.Addr
	dead    bool
	silent  bool // unplugged, and no successor has started
}

// IP returns the host's address.
func (h *Host) IP() string { return h.ip.String() }

// Kill closes the host's listeners and connections, and makes it fail to open any more. It does not block.
func (h *Host) Kill() { h.end(false) }

// Unplug is Kill by a loss of power: peers hear nothing until [Network.Host] starts the host again.
func (h *Host) Unplug() { h.end(true) }

func (h *Host) end(silently bool) {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if h.dead {
		return
	}
	h.dead = true
	h.silent = silently
	for c := range n.conns {
		if c.host != h {
			continue
		}
		if silently {
			c.peer.abort()
		}
		c.close()
	}
	for _, l := range slices.Clone(n.listeners) {
		if l.host == h {
			l.close()
		}
	}
}

// LookupHost resolves the name of a host, "localhost" or an IP address.
func (h *Host) LookupHost(_ context.Context, name string) ([]string, error) {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	ip, err := h.network.lookup(name)
	if err != nil {
		return nil, err
	}
	return []string{ip.String()}, nil
}

// InterfaceAddrs returns the loopback address and the host's own.
func (h *Host) InterfaceAddrs() ([]net.Addr, error) {
	mask := net.CIDRMask(8, 32)
	return []net.Addr{&net.IPNet{IP: loopback.AsSlice(), Mask: mask}, &net.IPNet{IP: h.ip.AsSlice(), Mask: mask}}, nil
}

// Listen opens a listener for "tcp" or "unix".
func (h *Host) Listen(_ context.Context, network, address string) (net.Listener, error) {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	at, err := n.resolve(network, address)
	switch {
	case err != nil:
	case h.dead:
		err = syscall.ENETDOWN
	case slices.ContainsFunc(n.listeners, func(l *listener) bool { return l.conflicts(h, at) }):
		err = syscall.EADDRINUSE
	}
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Addr: at.addr(), Err: err}
	}
	if at.ip.IsValid() && at.port == 0 {
		at.port = n.freePort()
	}
	l := &listener{host: h, at: at}
	l.changed.L = &n.mu
	n.listeners = append(n.listeners, l)
	return l, nil
}

// DialContext opens a connection for "tcp" or "unix". It blocks only after [Link.DelayHandshakes].
func (h *Host) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if delay := h.dialTime(network, address); delay > 0 {
		wait.Sleep(ctx, delay)
	}
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	to, err := n.resolve(network, address)
	if to.ip.IsUnspecified() {
		to.ip = loopback
	}
	i := slices.IndexFunc(n.listeners, func(l *listener) bool { return l.serves(to) })
	switch {
	case err != nil:
	case ctx.Err() != nil:
		err = ctx.Err()
	case h.dead:
		err = syscall.ENETDOWN
	case i < 0:
		err = syscall.ECONNREFUSED
	case n.link(h.name, n.listeners[i].host.name).state == cut:
		err = syscall.EHOSTUNREACH
	default:
		return h.connect(n.listeners[i], to), nil
	}
	return nil, &net.OpError{Op: "dial", Net: network, Addr: to.addr(), Err: err}
}

// dialTime returns how long a dial waits for the listener's answer.
func (h *Host) dialTime(network, address string) time.Duration {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	to, err := n.resolve(network, address)
	i := slices.IndexFunc(n.listeners, func(l *listener) bool { return l.serves(to) })
	if err != nil || i < 0 {
		return 0
	}
	if link := n.link(h.name, n.listeners[i].host.name); link.slowHandshakes {
		return 2 * link.latency
	}
	return 0
}

func (h *Host) connect(l *listener, to endpoint) *conn {
	n := h.network
	n.dials++
	from := endpoint{ip: to.ip, port: firstDialPort + n.dials%dialPorts}
	if to.ip == l.host.ip {
		from.ip = h.ip
	}
	link := n.link(h.name, l.host.name)
	near := newConn(h, link, from)
	far := newConn(l.host, link, to)
	near.peer = far
	far.peer = near
	l.backlog = append(l.backlog, far)
	l.changed.Broadcast()
	return near
}
