package monitor

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"strconv"

	"github.com/trellismq/trellis/internal/base/httpserver"
)

// ListenOptions configure the monitoring listener.
type ListenOptions struct {
	Host     string
	Port     int         // -1: a free one
	TLS      *tls.Config // nil: plain HTTP
	BasePath string      // prefix of all endpoints, as configured
	// ConsoleAPI serves the requests of the console's logins. It may be nil. Internal use.
	ConsoleAPI http.Handler
	// Errorf logs errors that are not caused by the request.
	Errorf func(format string, args ...any)
}

// Listener serves a monitor over HTTP until it is closed.
type Listener struct{ server *httpserver.Server }

// Listen opens the port and serves.
func (m *Monitor) Listen(o ListenOptions) (*Listener, error) {
	address := net.JoinHostPort(o.Host, strconv.Itoa(max(o.Port, 0)))
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("can't listen to the monitor port: %w", err)
	}
	handler := m.handler(o.BasePath, o.ConsoleAPI)
	options := httpserver.Options{Name: "Monitoring", Handler: handler, TLS: o.TLS, Errorf: o.Errorf}
	return &Listener{httpserver.Serve(l, options)}, nil
}

// Addr returns the listener's address.
func (l *Listener) Addr() net.Addr { return l.server.Addr() }

// Port returns the port in use.
func (l *Listener) Port() int { return l.Addr().(*net.TCPAddr).Port }

// Close stops accepting requests, waits for running ones until ctx ends, and returns when the listener has shut down.
func (l *Listener) Close(ctx context.Context) { l.server.Close(ctx) }
