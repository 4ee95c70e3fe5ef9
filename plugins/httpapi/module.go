package httpapi

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/option"
)

const (
	// readTimeout bounds the TLS handshake and the headers of a request. readBody extends it for the body.
	readTimeout    = 5 * time.Second
	idleTimeout    = 2 * time.Minute
	maxHeaderBytes = 64 << 10
	// drainTimeout is how long a stop waits for the requests in progress.
	drainTimeout = 2 * time.Second
)

var (
	listen = option.Listen("listen").Check(checkPort).
		Doc("Address of the HTTP API; without it, the API is off.")
	allowedOrigins = option.TextOrList("allowed_origins").Check(checkOrigins).
			Doc("Origins of the web pages that may call the API, such as https://app.example.com.")
	maxLogins = option.Number("max_logins").Default(1000).Check(checkPositive).
			Doc("How many logins are kept for later requests.")
)

func checkPort(n *option.Node, a option.Address) {
	if a.Port < -1 || a.Port > 65535 {
		n.Errorf("listen needs a port from 1 to 65535, or -1 for any, got %d", a.Port)
	}
}

func checkPositive(n *option.Node, value int64) {
	if value < 1 {
		n.Errorf("%s must be at least 1, got %d", n.Key, value)
	}
}

// Module returns the module "httpapi".
func Module() module.Module {
	return module.Module{
		Name:    "httpapi",
		After:   []string{"deployments", "jetstream"}, // its callers are their clients
		Options: option.NewTable(listen, allowedOrigins, maxLogins),
		New: func(h *module.Host) []module.Component {
			var s *service // needs no lock, because the steps of the life cycle never overlap
			var failure atomic.Pointer[error]
			return []module.Component{{
				Name:            "HTTP API",
				NeedsTransforms: true,
				Enabled:         func(o *config.Options) bool { return h.Settings(o).Has("listen") },
				Start: func(_ context.Context, o *config.Options) error {
					failure.Store(nil)
					s = newService(h, o, func(err error) { failure.Store(&err) })
					return nil
				},
				Listen: func(o *config.Options) error { return s.listen(o) },
				Prepare: func(_ context.Context, old, next *config.Options) (config.Change, error) {
					return s.prepare(old, next)
				},
				LameDuck: func() { s.drain() },
				Stop:     func(ctx context.Context) { s.stop(ctx) },
				Health: func() error {
					if err := failure.Load(); err != nil {
						return *err
					}
					return nil
				},
			}}
		},
	}
}

// service is one run of the API, from its start to its stop.
type service struct {
	host     *module.Host
	fail     func(error) // reports that the listener has failed
	server   http.Server
	listener net.Listener
	logins   *logins
	origins  atomic.Pointer[[]string]

	// draining ends, and with it the event streams, when the API takes no more requests.
	draining   context.Context
	beginDrain context.CancelFunc
	background sync.WaitGroup
}

func newService(h *module.Host, o *config.Options, fail func(error)) *service {
	s := &service{host: h, fail: fail, logins: newLogins(h)}
	s.draining, s.beginDrain = context.WithCancel(context.Background())
	s.server = http.Server{
		Handler: s, ReadTimeout: readTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes,
		ErrorLog: slog.NewLogLogger(h.Log.Handler(), slog.LevelWarn),
	}
	s.apply(o)
	s.background.Go(func() { s.logins.expireUntil(s.draining) })
	return s
}

func (s *service) apply(o *config.Options) {
	settings := s.host.Settings(o)
	s.origins.Store(new(allowedOrigins.Get(settings)))
	s.logins.setLimit(int(maxLogins.Get(settings)))
}

func (s *service) address(o *config.Options) string {
	a := listen.Get(s.host.Settings(o))
	return net.JoinHostPort(cmp.Or(a.Host, o.Client.Host), strconv.FormatInt(max(a.Port, 0), 10))
}

func (s *service) open(o *config.Options) (net.Listener, error) {
	l, err := s.host.Listen(s.host.Context, "tcp", s.address(o))
	if err != nil {
		return nil, fmt.Errorf("cannot listen on the port of the HTTP API: %w", err)
	}
	return l, nil
}

func (s *service) listen(o *config.Options) error {
	l, err := s.open(o)
	if err == nil {
		s.serve(l)
	}
	return err
}

// serve replaces the listener. Open connections stay.
func (s *service) serve(l net.Listener) {
	s.closeListener()
	s.listener = l
	s.host.Log.Info("Listening for HTTP API requests on " + l.Addr().String())
	s.background.Go(func() {
		err := s.server.Serve(secureListener{Listener: l, config: s.host.TLS})
		if !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			s.host.Log.Error("The listener of the HTTP API has failed", "error", err)
			s.fail(fmt.Errorf("the listener has failed: %w", err))
		}
	})
}

func (s *service) closeListener() {
	if s.listener != nil {
		s.listener.Close()
	}
}

// prepare opens a new port before the commit, so that one which is in use refuses the reload.
func (s *service) prepare(old, next *config.Options) (config.Change, error) {
	if s.address(old) == s.address(next) || s.draining.Err() != nil {
		return module.OnCommit(func() { s.apply(next) }), nil
	}
	l, err := s.open(next)
	if err != nil {
		return nil, err
	}
	return move{service: s, listener: l, next: next}, nil
}

// move is a reload that changes the port.
type move struct {
	service  *service
	listener net.Listener
	next     *config.Options
}

func (m move) Commit() {
	m.service.apply(m.next)
	m.service.serve(m.listener)
}

func (m move) Abort() { m.listener.Close() }

// drain closes the port, ends the event streams, and lets the other requests finish.
func (s *service) drain() {
	s.closeListener()
	s.server.SetKeepAlivesEnabled(false)
	s.beginDrain()
	s.logins.setLimit(0)
}

func (s *service) stop(ctx context.Context) {
	s.drain()
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	if err := s.server.Shutdown(ctx); err != nil {
		s.server.Close()
	}
	s.background.Wait()
}

// secureListener gives each connection the server's current TLS configuration, if it has one.
type secureListener struct {
	net.Listener
	config func() *tls.Config
}

func (l secureListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if secure := l.config(); secure != nil {
		return tls.Server(conn, secure), nil
	}
	return conn, nil
}
