package testcluster

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/hostnet"
)

var errCut = errors.New("the link is cut")

// Link is the network between two servers, in both directions. It is safe for concurrent use.
type Link struct {
	mu      sync.Mutex
	changed sync.Cond
	state   linkState
	conns   map[net.Conn]struct{}
	rate    int // bytes per second of each direction of each connection; 0: no limit
}

type linkState uint8

const (
	healthy linkState = iota
	stalled
	cut
)

// Link returns the link between two servers.
func (c *Cluster) Link(a, b *Server) *Link {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := [2]string{min(a.Name, b.Name), max(a.Name, b.Name)}
	if c.links[key] == nil {
		l := &Link{conns: make(map[net.Conn]struct{})}
		l.changed.L, c.links[key] = &l.mu, l
	}
	return c.links[key]
}

// Cut closes the link's connections and refuses new ones.
func (l *Link) Cut() { l.set(cut) }

// Stall stops all bytes, and the news of a close, from crossing. New connections open but stay silent.
func (l *Link) Stall() { l.set(stalled) }

// Heal ends a cut or a stall. Stalled bytes then arrive.
func (l *Link) Heal() { l.set(healthy) }

// Narrow limits each direction of each of the link's connections to so many bytes per second. 0 removes the limit.
func (l *Link) Narrow(bytesPerSecond int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rate = bytesPerSecond
}

func (l *Link) set(state linkState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state = state; state == cut {
		for conn := range l.conns {
			conn.Close()
		}
		clear(l.conns)
	}
	l.changed.Broadcast()
}

// dial connects from a server to an address: through a relay if that is a member's, and otherwise directly.
func (c *Cluster) dial(ctx context.Context, from *Server, address string) (net.Conn, error) {
	c.mu.Lock()
	to := c.byPort[port(address)]
	c.mu.Unlock()
	if to == nil {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	l := c.Link(from, to)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state == cut {
		return nil, errCut
	}
	far, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	conn, near, err := c.socketPair()
	if err != nil {
		far.Close()
		return nil, err
	}
	l.conns[near], l.conns[far] = struct{}{}, struct{}{}
	c.pumps.Go(func() {
		var other sync.WaitGroup
		other.Go(func() { l.pump(near, far) })
		l.pump(far, near)
		other.Wait()
		l.release(near, far)
	})
	return conn, nil
}

func (c *Cluster) socketPair() (a, b net.Conn, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a, err = net.Dial("tcp", c.relay.Addr().String()); err != nil {
		return nil, nil, err
	}
	if b, err = c.relay.Accept(); err != nil {
		a.Close()
	}
	return a, b, err
}

// pump copies one direction until it ends.
func (l *Link) pump(to, from net.Conn) {
	defer to.(*net.TCPConn).CloseWrite()
	buf := make([]byte, 16<<10)
	for {
		n, err := from.Read(buf)
		l.mu.Lock()
		for l.state == stalled {
			l.changed.Wait()
		}
		rate := l.rate
		l.mu.Unlock()
		if err != nil {
			return
		}
		if rate > 0 {
			time.Sleep(time.Duration(n) * time.Second / time.Duration(rate))
		}
		if _, err := to.Write(buf[:n]); err != nil {
			return
		}
	}
}

func (l *Link) release(conns ...net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, conn := range conns {
		conn.Close()
		delete(l.conns, conn)
	}
}

// relayed is the system's network, with a server's connections to other members led through their links.
type relayed struct {
	hostnet.System
	server *Server
}

func (r relayed) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	return r.server.cluster.dial(ctx, r.server, address)
}
