package server

import (
	"net"
	"slices"

	"github.com/trellismq/trellis/server/embedded"
	"github.com/trellismq/trellis/server/node"
	"github.com/trellismq/trellis/server/standard"
)

// Errors of calls that come at the wrong point in a server's life.
var (
	ErrNotStarted = node.ErrNotStarted
	ErrStarted    = node.ErrStarted
	ErrShutdown   = node.ErrShutdown
)

// Server is an embedded server. Its methods are safe for concurrent use.
type Server struct{ server *embedded.Server }

// New reads and validates the configuration. It opens no port and no store, and starts no goroutine.
func New(o Options) (*Server, error) {
	if o.Drivers == nil {
		o.Drivers = new(BuiltinDrivers())
	}
	o.Modules = slices.Concat(standard.Modules().All(), o.Modules)
	server, err := embedded.New(embedded.Options(o))
	if err != nil {
		return nil, err
	}
	return &Server{server}, nil
}

// Start returns when the server accepts clients. If the start fails, the server is shut down. A server starts only
// once. With a deployments block, the clients of a new server still wait until it has reached its cluster.
func (s *Server) Start() error { return s.server.Start() }

// Reload builds the configuration again, reading ConfigFile anew, and applies it. After an error nothing has changed.
func (s *Server) Reload() error { return s.server.Reload() }

// ReloadConfig is Reload with text in place of Options.Config and Options.ConfigFile. If it succeeds, later reloads use
// the text too.
func (s *Server) ReloadConfig(text string) error { return s.server.ReloadConfig(text) }

// Shutdown closes all connections, listeners, stores and plugins, and returns when they are closed. It may be called
// at any time and more than once.
func (s *Server) Shutdown() { s.server.Shutdown() }

// LameDuckShutdown stops accepting clients, disconnects the others over lame_duck_duration, and then shuts down.
func (s *Server) LameDuckShutdown() { s.server.LameDuckShutdown() }

// Done returns a channel that is closed when the server has shut down. It can do so by itself, for example when OCSP
// reports its certificate as revoked.
func (s *Server) Done() <-chan struct{} { return s.server.Done() }

// URL returns the URL for clients on this machine. It is empty before Start and with Options.DontListen.
func (s *Server) URL() string { return s.server.URL() }

// MonitorURL returns the URL of the HTTP monitoring listener, without http_base_path. It is empty before Start and if
// no monitoring port is configured.
func (s *Server) MonitorURL() string { return s.server.MonitorURL() }

// InProcessConn returns a client connection that uses no socket. It lets nats.InProcessServer take a Server.
func (s *Server) InProcessConn() (net.Conn, error) { return s.server.InProcessConn() }
