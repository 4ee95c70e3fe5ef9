package hostnet

import (
	"context"
	"net"
	"time"
)

// Network opens listeners and connections, like the functions of package net. Those of "tcp" have a *net.TCPAddr.
type Network interface {
	Listen(ctx context.Context, network, address string) (net.Listener, error)
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
	LookupHost(ctx context.Context, host string) ([]string, error)
	InterfaceAddrs() ([]net.Addr, error)
}

// System is the operating system's network.
type System struct {
	KeepAlive time.Duration // as in net.Dialer
}

// Listen implements [Network].
func (s System) Listen(ctx context.Context, network, address string) (net.Listener, error) {
	return (&net.ListenConfig{KeepAlive: s.KeepAlive}).Listen(ctx, network, address)
}

// DialContext implements [Network].
func (s System) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return (&net.Dialer{KeepAlive: s.KeepAlive}).DialContext(ctx, network, address)
}

// LookupHost implements [Network].
func (System) LookupHost(ctx context.Context, host string) ([]string, error) {
	return net.DefaultResolver.LookupHost(ctx, host)
}

// InterfaceAddrs implements [Network].
func (System) InterfaceAddrs() ([]net.Addr, error) { return net.InterfaceAddrs() }

// IsSystem reports whether n is the operating system's network.
func IsSystem(n Network) bool {
	_, is := n.(System)
	return is
}

type contextKey struct{}

// WithNetwork returns a context that carries n through APIs that have no place for it. Nil stands for [System].
func WithNetwork(ctx context.Context, n Network) context.Context {
	return context.WithValue(ctx, contextKey{}, n)
}

// From returns the network that ctx carries, or [System].
func From(ctx context.Context) Network {
	if n, ok := ctx.Value(contextKey{}).(Network); ok {
		return n
	}
	return System{}
}

// Dialer adapts a network to libraries that dial without a context, such as nats.go.
type Dialer struct{ Network }

// Dial is DialContext without a time limit.
func (d Dialer) Dial(network, address string) (net.Conn, error) {
	return d.DialContext(context.Background(), network, address)
}
