package vnet

import (
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/hostnet"
)

// localName is the host of a test's own clients and listeners.
const localName = "test"

// Local returns the test's own host inside [Test], and the system's network outside.
func Local() hostnet.Dialer {
	if n := Current(); n != nil {
		return hostnet.Dialer{Network: n.Host(localName)}
	}
	return hostnet.Dialer{Network: hostnet.System{}}
}

// NATS returns the option that makes nats.go dial from [Local].
func NATS() nats.Option {
	if n := Current(); n != nil {
		return n.Host(localName).NATS()
	}
	return func(*nats.Options) error { return nil }
}

// Connect is nats.Connect from [Local].
func Connect(url string, options ...nats.Option) (*nats.Conn, error) {
	defer EndHandshakes()
	return nats.Connect(url, append(slices.Clip(options), NATS())...)
}

// EndHandshakes makes the latency apply to all further writes of new connections. In real time it does nothing.
func EndHandshakes() {
	if Current() != nil {
		time.Sleep(Latency)
	}
}

// Listener is a listener whose Accept can time out.
type Listener interface {
	net.Listener
	SetDeadline(time.Time) error
}

// Listen opens a free loopback port of [Local] until the test ends.
func Listen(tb testing.TB) Listener {
	tb.Helper()
	l, err := Local().Listen(tb.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { l.Close() })
	return l.(Listener)
}

// HTTPClient returns a client that dials from [Local].
func HTTPClient() *http.Client { return httpClient(Local()) }

// NATS returns the option that makes nats.go dial from the host.
func (h *Host) NATS() nats.Option {
	return func(o *nats.Options) error {
		o.CustomDialer = hostnet.Dialer{Network: h}
		o.SkipHostLookup = true
		return nil
	}
}

// HTTPClient returns a client that dials from the host.
func (h *Host) HTTPClient() *http.Client { return httpClient(h) }

func httpClient(from hostnet.Network) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: from.DialContext, DisableKeepAlives: true}}
}
