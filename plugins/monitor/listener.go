package monitor

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/trellismq/trellis/internal/base/hostnet"
)

// headerTimeout is how long a request may take to say what it wants.
const headerTimeout = 5 * time.Second

// ListenOptions say where monitoring is served.
type ListenOptions struct {
	Host     string
	Port     int         // -1: a free one
	TLS      *tls.Config // nil: plain HTTP
	BasePath string      // path under which everything lies, as written
	// ConsoleAPI serves the requests of the console's logins. It may be nil. Internal use.
	ConsoleAPI http.Handler
	// Network replaces the system's network. It may be nil. Internal use.
	Network hostnet.Network
	// Errorf takes lines about requests that failed for reasons other than theirs.
	Errorf func(format string, args ...any)
}

// Listener serves a monitor over HTTP until it is closed.
type Listener struct {
	server http.Server
	net    net.Listener
	ended  chan struct{}
}

// Listen opens the port and serves.
func (m *Monitor) Listen(o ListenOptions) (*Listener, error) {
	address := net.JoinHostPort(o.Host, strconv.Itoa(max(o.Port, 0)))
	if o.Network == nil {
		o.Network = hostnet.System{}
	}
	l, err := o.Network.Listen(context.Background(), "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("can't listen to the monitor port: %w", err)
	}
	if o.TLS != nil {
		l = tls.NewListener(l, o.TLS)
	}
	listener := &Listener{
		server: http.Server{
			Handler: m.handler(o.BasePath, o.ConsoleAPI), ReadHeaderTimeout: headerTimeout,
			MaxHeaderBytes: http.DefaultMaxHeaderBytes, ErrorLog: logTo(o.Errorf),
		},
		net: l, ended: make(chan struct{}),
	}
	go func() {
		defer close(listener.ended)
		if err := listener.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			o.Errorf("Error serving monitoring: %v", err)
		}
	}()
	return listener, nil
}

// Addr is where the listener listens.
func (l *Listener) Addr() net.Addr { return l.net.Addr() }

// Port is the port in use.
func (l *Listener) Port() int { return l.net.Addr().(*net.TCPAddr).Port }

// Close takes no more requests, lets those that are under way end until ctx does,
// and returns when nothing of the listener is left.
func (l *Listener) Close(ctx context.Context) {
	if err := l.server.Shutdown(ctx); err != nil {
		l.server.Close() // its error is that of the listener, closed already
	}
	<-l.ended
}
