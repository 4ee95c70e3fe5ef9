package dial

import (
	"context"
	"math/rand/v2"
	"net"
	"net/url"
	"time"

	"github.com/trellismq/trellis/internal/base/hostnet"
)

// A [Connector] waits between these times for one address.
const minAddressTimeout, maxAddressTimeout = time.Second, 4 * time.Second

// Func opens a TCP connection to a host and port.
type Func func(ctx context.Context, address string) (net.Conn, error)

// On returns the Func that dials on a network.
func On(network hostnet.Network) Func {
	return func(ctx context.Context, address string) (net.Conn, error) {
		return network.DialContext(ctx, "tcp", address)
	}
}

// Resolve returns the IP addresses of a host, each with the port. Their order is random, which spreads the connections
// over a cluster that has one name.
func Resolve(ctx context.Context, network hostnet.Network, host, port string) ([]string, error) {
	ips, err := network.LookupHost(ctx, host)
	if err != nil {
		return nil, err
	}
	var addresses []string
	for _, i := range rand.Perm(len(ips)) {
		addresses = append(addresses, net.JoinHostPort(ips[i], port))
	}
	return addresses, nil
}

// Connector opens the connections to one remote. It soon gives up on a silent address, and waits longer after each one,
// because the remote may just be far away. The zero value is ready. It is not safe for concurrent use.
type Connector struct {
	timeout time.Duration // for the next address
}

// Patient returns a Connector that begins with the longest wait, for a remote that may get only one attempt.
func Patient() Connector { return Connector{timeout: maxAddressTimeout} }

// First connects to the first address that answers, or returns the error of the last one. There must be at least one.
func (c *Connector) First(
	ctx context.Context, addresses []string, connect Func,
) (conn net.Conn, address string, err error) {
	for _, address = range addresses {
		timeout, began := min(max(c.timeout, minAddressTimeout), maxAddressTimeout), time.Now()
		attempt, cancel := context.WithTimeout(ctx, timeout)
		conn, err = connect(attempt, address)
		cancel()
		c.timeout = 2 * time.Since(began)
		if err == nil {
			break
		}
	}
	return conn, address, err
}

// ServerName returns the name that the certificate of a host must have. Learned hosts are usually IP addresses, which
// certificates often lack. Unless verifyIP is set, the first host name among the configured URLs stands in for them.
func ServerName(host string, configured []*url.URL, verifyIP bool) string {
	if verifyIP || net.ParseIP(host) == nil {
		return host
	}
	for _, u := range configured {
		if net.ParseIP(u.Hostname()) == nil {
			return u.Hostname()
		}
	}
	return host
}
