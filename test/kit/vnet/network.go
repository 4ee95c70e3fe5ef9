package vnet

import (
	"net"
	"net/netip"
	"strconv"
	"sync"
	"time"
)

// firstFreePort is where the ports that the network chooses begin.
const firstFreePort = 20000

var loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// Network is a set of hosts and the links between them. It and all its parts are safe for concurrent use.
type Network struct {
	mu        sync.Mutex // guards all state of the network, its hosts, links, listeners and connections
	hosts     map[string]*Host
	links     map[[2]string]*Link
	listeners []*listener
	conns     map[*conn]struct{} // the ends that are not closed
	ports     int                // chosen for listeners so far
	dials     int
	latency   time.Duration // of new links
}

// New returns a network without hosts.
func New() *Network {
	return &Network{
		latency: Latency, hosts: map[string]*Host{}, links: map[[2]string]*Link{}, conns: map[*conn]struct{}{},
	}
}

// Host returns the running host of a name. If there is none it starts one, with the address of its predecessor.
func (n *Network) Host(name string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	old := n.hosts[name]
	if old != nil && !old.dead {
		return old
	}
	number := len(n.hosts) + 1
	h := &Host{network: n, name: name, ip: netip.AddrFrom4([4]byte{10, 0, byte(number >> 8), byte(number)})}
	if old != nil {
		h.ip = old.ip
		old.silent = false
		n.wakeAll()
	}
	n.hosts[name] = h
	return h
}

// SetLatency replaces [Latency] for the links that have not been used yet.
func (n *Network) SetLatency(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.latency = d
}

// FreePort returns a port that the network will not choose again.
func (n *Network) FreePort() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.freePort()
}

func (n *Network) freePort() int {
	n.ports++
	return firstFreePort + n.ports
}

// wakeAll makes all reads and writes check their conditions again.
func (n *Network) wakeAll() {
	for c := range n.conns {
		c.changed.Broadcast()
	}
}

func (n *Network) lookup(name string) (netip.Addr, error) {
	switch {
	case name == "":
		return netip.IPv4Unspecified(), nil
	case name == "localhost":
		return loopback, nil
	case n.hosts[name] != nil:
		return n.hosts[name].ip, nil
	}
	ip, err := netip.ParseAddr(name)
	if err != nil {
		return ip, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	}
	return ip, nil
}

// endpoint is the path of a Unix socket, or a TCP address.
type endpoint struct {
	path string
	ip   netip.Addr
	port int
}

func (n *Network) resolve(network, address string) (endpoint, error) {
	if network == "unix" {
		return endpoint{path: address}, nil
	}
	name, digits, err := net.SplitHostPort(address)
	if err != nil {
		return endpoint{}, err
	}
	port, err := strconv.ParseUint(digits, 10, 16)
	if err != nil {
		return endpoint{}, &net.AddrError{Err: "invalid port", Addr: address}
	}
	ip, err := n.lookup(name)
	return endpoint{ip: ip, port: int(port)}, err
}

func (e endpoint) addr() net.Addr {
	if !e.ip.IsValid() {
		return &net.UnixAddr{Net: "unix", Name: e.path}
	}
	return &net.TCPAddr{IP: e.ip.AsSlice(), Port: e.port}
}
