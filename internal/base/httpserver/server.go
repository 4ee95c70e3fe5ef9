package httpserver

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"log"
	"net"
	"net/http"
	"time"
)

// headerTimeout bounds the TLS handshake, and the reading of a request's headers.
const headerTimeout = 5 * time.Second

// Options describe a [Server].
type Options struct {
	// Name begins each log line.
	Name    string
	Handler http.Handler
	TLS     *tls.Config // nil for plain HTTP
	// ReadTimeout bounds the reading of a request, and the wait for the next one. 0 means no limit.
	ReadTimeout time.Duration
	Errorf      func(format string, args ...any)
}

// Server serves HTTP on one listener until it is closed.
type Server struct {
	http     http.Server
	listener net.Listener
	ended    chan struct{}
}

// Serve takes over a listener.
func Serve(l net.Listener, o Options) *Server {
	if o.TLS != nil {
		l = tls.NewListener(l, o.TLS)
	}
	s := &Server{listener: l, ended: make(chan struct{})}
	s.http = http.Server{
		Handler: o.Handler, ReadHeaderTimeout: headerTimeout, ReadTimeout: o.ReadTimeout,
		ErrorLog: log.New(lineWriter(o.Errorf), o.Name+": ", 0),
	}
	go func() {
		defer close(s.ended)
		if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			o.Errorf("%s: the listener has failed: %v", o.Name, err)
		}
	}()
	return s
}

// Addr returns the listener's address.
func (s *Server) Addr() net.Addr { return s.listener.Addr() }

// Close refuses new requests, and waits for those in progress until ctx ends.
func (s *Server) Close(ctx context.Context) {
	if err := s.http.Shutdown(ctx); err != nil {
		s.http.Close() // its error is that of the listener, which is already closed
	}
	<-s.ended
}

// lineWriter passes each written line to a log.
type lineWriter func(format string, args ...any)

func (w lineWriter) Write(p []byte) (int, error) {
	w("%s", bytes.TrimSpace(p))
	return len(p), nil
}
