package accountserver

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/cmd/daemon/logging"
	"github.com/trellismq/trellis/internal/base/jwtread"
	"github.com/trellismq/trellis/sdk/textfile/pemfile"
)

// Server is an account server. Call Start and Stop once each.
type Server struct {
	options *Options
	log     *logging.Log
	store   *store
	watcher *watcher
	// operator is nil when there is none.
	operator atomic.Pointer[operator]
	system   *document // served when the store does not have it; nil for none
	// brokers is nil until Start has connected, and if no broker is configured.
	brokers atomic.Pointer[brokers]

	tls      *tls.Config // nil for plain HTTP
	listener net.Listener
	http     *http.Server
	cancel   context.CancelFunc
	running  sync.WaitGroup
}

// shutdownTimeout is how long Stop waits for running requests.
const shutdownTimeout = 2 * time.Second

// New reads the files that the options name. It does not listen.
func New(o *Options, log *logging.Log) (*Server, error) {
	s := &Server{options: o, log: log}
	var err error
	s.store, err = openStore(o.Store)
	if err != nil {
		return nil, err
	}
	s.store.trusted = s.trusted
	s.store.keys = s.operatorKeys
	file := o.OperatorFile
	if file == "" {
		file = s.store.operator()
	}
	if file != "" {
		trusted, err := readOperator(file)
		if err != nil {
			return nil, err
		}
		s.operator.Store(trusted)
	}
	if o.SystemAccountFile != "" {
		text, err := readJWT(o.SystemAccountFile)
		if err == nil {
			s.system, err = readDocument(text, s.operatorKeys())
		}
		if err != nil {
			return nil, fmt.Errorf("system account: %s: %w", o.SystemAccountFile, err)
		}
	}
	if t := o.HTTP.TLS; t != nil {
		pair, err := pemfile.LoadX509KeyPair(t.Cert, t.Key)
		if err != nil {
			return nil, fmt.Errorf("http.tls: %w", err)
		}
		s.tls = &tls.Config{
			MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair}, NextProtos: []string{"http/1.1"},
		}
	}
	if file := o.NATS.UserCredentials; file != "" {
		if _, err := os.Stat(file); err != nil {
			return nil, fmt.Errorf("credentials for NATS: %w", err)
		}
	}
	s.watcher, err = watch(s.store.layout)
	if err != nil {
		return nil, err
	}
	s.watcher.known, s.watcher.changed = s.store.known, s.reread
	s.watcher.failed = func(err error) { log.Errorf("%v", err) }
	return s, nil
}

// Start serves until Stop.
func (s *Server) Start(ctx context.Context) error {
	ctx, s.cancel = context.WithCancel(ctx)
	for _, path := range s.watcher.rescan() {
		if _, err := s.store.refresh(path); err != nil {
			s.log.Warnf("ignored: %v", err)
		}
	}
	s.running.Go(func() { s.watcher.run(ctx) })
	if s.options.Replication.Primary != "" {
		s.copyPrimary(ctx)
	}
	if err := s.listen(); err != nil {
		return err
	}
	s.logStore()
	if len(s.options.NATS.Servers) == 0 {
		s.log.Noticef("no NATS server is configured: changes will not be published")
	} else if err := s.connect(ctx); err != nil {
		return err
	}
	if every := s.options.Store.CleanupInterval; every > 0 && !s.store.readOnly {
		s.running.Go(func() { s.cleanUp(ctx, every) })
	}
	s.log.Noticef("Server is ready")
	s.log.Noticef("Use this in the broker configuration:")
	s.log.Noticef("  resolver: URL(%s/jwt/v1/accounts/)", s.URL())
	return nil
}

func (s *Server) logStore() {
	kind := "directory"
	if s.store.nsc {
		kind = "folder of nsc"
	}
	access := ""
	if s.store.readOnly {
		access = "read-only "
	}
	s.log.Noticef("Serving %d accounts of the %s%s %s", len(s.store.list()), access, kind, s.store.root)
	if s.operator.Load() == nil {
		s.log.Noticef("no operator is configured: new JWTs are not accepted")
	}
}

// listen opens the port and serves it.
func (s *Server) listen() error {
	o := s.options.HTTP
	s.http = &http.Server{
		Handler: s.routes(), ReadTimeout: o.ReadTimeout, WriteTimeout: o.WriteTimeout, IdleTimeout: time.Minute,
		ErrorLog: s.httpErrorLog(),
	}
	var err error
	s.listener, err = net.Listen("tcp", net.JoinHostPort(o.Host, strconv.FormatInt(max(o.Port, 0), 10)))
	if err != nil {
		return fmt.Errorf("can't listen for requests: %w", err)
	}
	if s.tls != nil {
		s.listener = tls.NewListener(s.listener, s.tls)
	}
	s.running.Go(func() {
		if err := s.http.Serve(s.listener); !errors.Is(err, http.ErrServerClosed) {
			s.log.Errorf("serving requests: %v", err)
		}
	})
	return nil
}

// URL returns the server's base URL.
func (s *Server) URL() string {
	scheme := "http"
	if s.tls != nil {
		scheme = "https"
	}
	_, port, err := net.SplitHostPort(s.listener.Addr().String())
	if err != nil { // a TCP address always has both
		return scheme + "://" + s.listener.Addr().String()
	}
	host := s.options.HTTP.Host
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "localhost"
	}
	return scheme + "://" + net.JoinHostPort(host, port)
}

// Stop stops the server. Call it even if Start failed.
func (s *Server) Stop() {
	s.cancel()
	if s.listener != nil {
		ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
		defer cancel()
		if err := s.http.Shutdown(ctx); err != nil {
			s.http.Close() // can only report that the listener is already closed
		}
		s.listener.Close() // may already be closed
	}
	if b := s.brokers.Load(); b != nil {
		b.close()
	}
	s.running.Wait()
}

// reread loads files that another program changed, and publishes the updates.
func (s *Server) reread(paths []string) {
	for _, path := range paths {
		if path == s.store.operator() {
			s.rereadOperator(path)
			continue
		}
		d, err := s.store.refresh(path)
		if err != nil {
			s.log.Warnf("ignored: %v", err)
		}
		if d == nil {
			continue
		}
		s.log.Noticef("The file of account %s has changed", d.key)
		if err := s.publishUpdate(d); err != nil {
			s.log.Errorf("account %s: %v", d.key, err)
		}
	}
}

func (s *Server) rereadOperator(path string) {
	trusted, err := readOperator(path)
	switch {
	case err == nil:
		s.operator.Store(trusted)
	case !errors.Is(err, os.ErrNotExist):
		s.log.Warnf("ignored: %v", err)
	}
}

// trusted reports whether a key may sign accounts. Without an operator, every key may.
func (s *Server) trusted(key string) bool {
	o := s.operator.Load()
	return o == nil || o.keys.Has(key)
}

// operatorKeys returns the keys that may sign accounts, or nil without an operator.
func (s *Server) operatorKeys() jwtread.Keys {
	if o := s.operator.Load(); o != nil {
		return o.keys
	}
	return nil
}

func (s *Server) cleanUp(ctx context.Context, every time.Duration) {
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-ticker.C:
			if err := s.store.expire(now); err != nil {
				s.log.Errorf("removing expired JWTs: %v", err)
			}
		}
	}
}
