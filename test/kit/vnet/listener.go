package vnet

import (
	"net"
	"os"
	"slices"
	"sync"
	"time"
)

type listener struct {
	host     *Host
	at       endpoint
	changed  sync.Cond
	backlog  []*conn
	deadline time.Time
	closed   bool
}

func (l *listener) serves(to endpoint) bool {
	if l.at.ip.IsUnspecified() {
		return l.at.port == to.port && (to.ip == l.host.ip || to.ip.IsLoopback())
	}
	return l.at == to
}

// conflicts reports whether l keeps h from listening at an endpoint.
func (l *listener) conflicts(h *Host, at endpoint) bool {
	if at.ip.IsUnspecified() {
		return l.host == h && l.at.port == at.port
	}
	return l.serves(at)
}

func (l *listener) Addr() net.Addr { return l.at.addr() }

func (l *listener) Accept() (net.Conn, error) {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	for {
		switch {
		case l.closed:
			return nil, net.ErrClosed
		case passed(l.deadline):
			return nil, os.ErrDeadlineExceeded
		case len(l.backlog) > 0:
			c := l.backlog[0]
			l.backlog = l.backlog[1:]
			return c, nil
		}
		waitUntil(&l.changed, l.deadline)
	}
}

// SetDeadline limits the wait of Accept.
func (l *listener) SetDeadline(t time.Time) error {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	l.deadline = t
	l.changed.Broadcast()
	return nil
}

func (l *listener) Close() error {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	l.close()
	return nil
}

func (l *listener) close() {
	n := l.host.network
	n.listeners = slices.DeleteFunc(n.listeners, func(other *listener) bool { return other == l })
	for _, c := range l.backlog {
		c.close()
	}
	l.backlog = nil
	l.closed = true
	l.changed.Broadcast()
}
