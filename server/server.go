package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/node"
	"github.com/trellismq/trellis/plugins/host"
)

// Errors of calls that come at the wrong point in a server's life.
var (
	ErrNotStarted = node.ErrNotStarted
	ErrStarted    = node.ErrStarted
	ErrShutdown   = node.ErrShutdown
)

// Server is an embedded server. Its methods are safe for concurrent use.
type Server struct {
	options Options
	log     *logger
	node    *node.Node
	done    chan struct{}
	stop    sync.Once
}

// New reads and validates the configuration. It opens no port and no store, and starts no goroutine.
func New(o Options) (*Server, error) {
	drivers := BuiltinDrivers()
	if o.Drivers != nil {
		drivers = *o.Drivers
	}
	registry, err := host.NewRegistry(drivers)
	if err != nil {
		return nil, err
	}
	s := &Server{options: o, log: newLogger(o.Logger), done: make(chan struct{})}
	load := s.loader(o)
	c, err := load()
	if err != nil {
		return nil, err
	}
	if err := node.Resolve(c, registry); err != nil {
		return nil, err
	}
	s.log.trace.Store(c.Logging.Trace)
	s.node = node.New(context.Background(), node.Config{
		Options: c, File: o.ConfigFile, Load: load, Registry: registry, Log: s.log,
		Quit:       func() { go s.Shutdown() },
		DontListen: o.DontListen, TemporaryStore: true, Hooks: node.Hooks{Clock: o.Clock},
	})
	return s, nil
}

func (s *Server) loader(o Options) node.Loader {
	return func() (*config.Options, error) { return o.load(s.log) }
}

// Start returns when the server accepts clients. If the start fails, the server is shut down. A server starts only
// once. With a deployments block, the clients of a new server still wait until it has reached its cluster.
func (s *Server) Start() error {
	err := s.node.Start()
	if err != nil && !errors.Is(err, ErrStarted) {
		s.Shutdown()
	}
	return err
}

// Reload builds the configuration again, reading ConfigFile anew, and applies it. After an error nothing has changed.
func (s *Server) Reload() error { return s.node.Reload(context.Background()) }

// ReloadConfig is Reload with text in place of Options.Config and Options.ConfigFile. If it succeeds, later reloads use
// the text too.
func (s *Server) ReloadConfig(text string) error {
	o := s.options
	o.ConfigFile, o.Config = "", text
	return s.node.ReloadFrom(context.Background(), s.loader(o))
}

// Shutdown closes all connections, listeners, stores and plugins, and returns when they are closed. It may be called
// at any time and more than once.
func (s *Server) Shutdown() {
	s.stop.Do(func() {
		s.node.Shutdown()
		close(s.done)
	})
}

// LameDuckShutdown stops accepting clients, disconnects the others over lame_duck_duration, and then shuts down.
func (s *Server) LameDuckShutdown() {
	s.node.LameDuck()
	s.Shutdown()
}

// Done returns a channel that is closed when the server has shut down. It can do so by itself, for example when OCSP
// reports its certificate as revoked.
func (s *Server) Done() <-chan struct{} { return s.done }

// URL returns the URL for clients on this machine. It is empty before Start and with Options.DontListen.
func (s *Server) URL() string {
	if b := s.node.Broker(); b != nil {
		return b.URL()
	}
	return ""
}

// MonitorURL returns the URL of the HTTP monitoring listener, without http_base_path. It is empty before Start and if
// no monitoring port is configured.
func (s *Server) MonitorURL() string {
	if s.node.Broker() == nil {
		return ""
	}
	addr, ok := s.node.Addresses().Monitoring.(*net.TCPAddr)
	if !ok {
		return ""
	}
	scheme, host := "http://", addr.IP.String()
	if s.node.Options().Monitoring.TLSPort != 0 {
		scheme = "https://"
	}
	if addr.IP.IsUnspecified() {
		host = "127.0.0.1"
	}
	return scheme + net.JoinHostPort(host, strconv.Itoa(addr.Port))
}

// admissionTimeout is how long an in-process client waits for the cluster's deployed transforms.
const admissionTimeout = 10 * time.Second

// InProcessConn returns a client connection that uses no socket. It lets nats.InProcessServer take a Server.
func (s *Server) InProcessConn() (net.Conn, error) {
	select {
	case <-s.done:
		return nil, ErrShutdown
	default:
	}
	b := s.node.Broker()
	if b == nil {
		return nil, ErrNotStarted
	}
	ctx, cancel := context.WithTimeout(context.Background(), admissionTimeout)
	defer cancel()
	s.node.AwaitAdmission(ctx)
	if ctx.Err() != nil {
		return nil, fmt.Errorf("%w: it waits for its cluster's deployed transforms", ErrNotStarted)
	}
	return b.InProcessConn()
}
