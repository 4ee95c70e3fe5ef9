package httpapi

import (
	"cmp"
	"context"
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
)

const (
	// readTimeout bounds the TLS handshake and the headers of a request. readBody extends it for the body.
	readTimeout    = 5 * time.Second
	idleTimeout    = 2 * time.Minute
	maxHeaderBytes = 64 << 10
	// drainTimeout is how long a stop waits for the requests in progress.
	drainTimeout = 3 * time.Second
)

// service is one run of the API, from its start to its stop.
type service struct {
	host       *module.Host
	setHealth  func(error) // reports why there is no listener, or nil
	server     http.Server
	listener   net.Listener
	logins     *logins
	bodies     *bodyBudget
	responders *responders
	departures departures
	current    atomic.Pointer[settings]

	// draining ends, and with it the event streams, when the API takes no more requests.
	draining   context.Context
	beginDrain context.CancelFunc
	requests   context.Context         // is the parent of the contexts of all requests
	abort      context.CancelCauseFunc // ends requests
	background sync.WaitGroup
}

func newService(h *module.Host, o *config.Options, setHealth func(error)) *service {
	s := &service{
		host: h, setHealth: setHealth, logins: newLogins(h), bodies: newBodyBudget(), responders: newResponders(),
	}
	s.draining, s.beginDrain = context.WithCancel(context.Background())
	s.requests, s.abort = context.WithCancelCause(context.Background())
	s.server = http.Server{
		Handler: s, ReadTimeout: readTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes,
		HTTP2:       http2Config(o),
		ErrorLog:    slog.NewLogLogger(h.Log.Handler(), slog.LevelWarn),
		BaseContext: func(net.Listener) context.Context { return s.requests },
	}
	s.apply(o)
	s.background.Go(func() { s.logins.expireUntil(s.draining) })
	s.background.Go(func() { s.logins.recheckUntil(s.draining) })
	return s
}

func (s *service) apply(o *config.Options) {
	block := s.host.Settings(o)
	s.current.Store(settingsOf(block))
	s.bodies.setLimit(bodyMemory(o))
	s.logins.setLimit(int(maxLogins.Get(block)))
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
	s.setHealth(nil)
	s.host.Log.Info("Listening for HTTP API requests on " + l.Addr().String())
	s.background.Go(func() {
		err := s.server.Serve(&secureListener{Listener: l, config: s.host.TLS})
		if !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			s.host.Log.Error("The listener of the HTTP API has failed", "error", err)
			s.setHealth(fmt.Errorf("the listener has failed: %w", err))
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
	m := &move{service: s, next: next}
	if listen.Get(s.host.Settings(old)).Port == listen.Get(s.host.Settings(next)).Port {
		s.closeListener() // the two hosts may overlap
		m.interrupted = old
	}
	var err error
	m.listener, err = s.open(next)
	if err != nil {
		m.restore()
		return nil, err
	}
	return m, nil
}

// move is a reload that changes the address.
type move struct {
	service     *service
	listener    net.Listener
	next        *config.Options
	interrupted *config.Options // the old options, if their listener had to be closed
}

func (m *move) Commit() {
	m.service.apply(m.next)
	m.service.serve(m.listener)
}

func (m *move) Abort() {
	m.listener.Close()
	m.restore()
}

func (m *move) restore() {
	if m.interrupted == nil {
		return
	}
	if err := m.service.listen(m.interrupted); err != nil {
		m.service.host.Log.Error("The HTTP API has lost its port in a reload", "error", err)
		m.service.setHealth(err)
	}
}

// drain closes the port, ends the event streams, and lets the other requests finish.
func (s *service) drain() {
	s.closeListener()
	s.server.SetKeepAlivesEnabled(false)
	s.beginDrain()
	s.logins.setLimit(0)
}

func (s *service) stop(ctx context.Context) {
	s.drain()
	defer s.abort(errDraining)
	timer := time.AfterFunc(drainTimeout/2, func() { s.abort(errDraining) }) // leaves time to send the 503
	defer timer.Stop()
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	if err := s.server.Shutdown(ctx); err != nil {
		s.server.Close()
	}
	s.background.Wait()
}
