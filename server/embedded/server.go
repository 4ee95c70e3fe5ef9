package embedded

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/server/node"
)

// Server is an embedded server. Its methods are safe for concurrent use.
type Server struct {
	options Options
	log     *logger
	node    *node.Node
	done    chan struct{}
	stop    sync.Once
}

func New(o Options) (*Server, error) {
	list := o.Modules
	if o.Drivers != nil {
		list = append(slices.Clip(list), module.Module{Name: "drivers", Drivers: *o.Drivers})
	}
	modules, err := node.NewModules(list...)
	if err != nil {
		return nil, err
	}
	registry, err := host.NewRegistry(modules.Drivers())
	if err != nil {
		return nil, err
	}
	s := &Server{options: o, log: newLogger(o.Logger), done: make(chan struct{})}
	c, err := o.load(s.log, config.Read)
	if err != nil {
		return nil, err
	}
	if err := modules.Resolve(c, registry); err != nil {
		return nil, err
	}
	s.log.trace.Store(c.Logging.Trace)
	s.node = node.New(context.Background(), node.Config{
		Modules: modules, Options: c, File: o.ConfigFile, Load: s.loader(o), Registry: registry, Log: s.log,
		Quit:       func() { go s.Shutdown() },
		DontListen: o.DontListen, TemporaryStore: true, Clock: o.Clock,
	})
	return s, nil
}

func (s *Server) loader(o Options) node.Loader {
	return func() (*config.Options, error) { return o.load(s.log, config.ReadForReload) }
}

func (s *Server) Start() error {
	err := s.node.Start()
	if err != nil && !errors.Is(err, node.ErrStarted) {
		s.Shutdown()
	}
	return err
}

func (s *Server) Reload() error { return s.node.Reload(context.Background()) }

func (s *Server) ReloadConfig(text string) error {
	o := s.options
	o.ConfigFile, o.Config = "", text
	return s.node.ReloadFrom(context.Background(), s.loader(o))
}

func (s *Server) Shutdown() {
	s.stop.Do(func() {
		s.node.Shutdown()
		close(s.done)
	})
}

func (s *Server) LameDuckShutdown() {
	s.node.LameDuck()
	s.Shutdown()
}

func (s *Server) Done() <-chan struct{} { return s.done }

func (s *Server) URL() string {
	if b := s.node.Broker(); b != nil {
		return b.URL()
	}
	return ""
}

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

func (s *Server) InProcessConn() (net.Conn, error) {
	select {
	case <-s.done:
		return nil, node.ErrShutdown
	default:
	}
	b := s.node.Broker()
	if b == nil {
		return nil, node.ErrNotStarted
	}
	ctx, cancel := context.WithTimeout(context.Background(), admissionTimeout)
	defer cancel()
	s.node.AwaitAdmission(ctx)
	if ctx.Err() != nil {
		return nil, fmt.Errorf("%w: it waits for its cluster's deployed transforms", node.ErrNotStarted)
	}
	return b.InProcessConn()
}
