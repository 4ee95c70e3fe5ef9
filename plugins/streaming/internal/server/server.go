package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/plugins/streaming/importer"
	"github.com/trellismq/trellis/plugins/streaming/internal/channel"
	"github.com/trellismq/trellis/plugins/streaming/internal/cluster"
	"github.com/trellismq/trellis/plugins/streaming/monitoring"
	"github.com/trellismq/trellis/plugins/streaming/store"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// Server is a NATS Streaming server. It is safe for concurrent use.
type Server struct {
	options Options
	id      string
	started time.Time
	traffic channel.Traffic
	engine  atomic.Pointer[engine.Engine] // nil until it is open

	ctx      context.Context // ends when the server fails or shuts down
	cancel   context.CancelFunc
	tasks    sync.WaitGroup
	shutdown sync.Once

	mu       sync.Mutex
	state    monitoring.State
	service  *service                      // nil unless the server is active or leads
	node     *cluster.Node                 // nil unless it is clustered
	cleanups []func(context.Context) error // run in reverse order after the service has stopped
}

// Start starts a server. A standalone server is ready when it returns; a standby or cluster node may become so later.
func Start(ctx context.Context, o Options) (*Server, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	o = o.withDefaults()
	s := &Server{options: o, id: nuid.Next(), started: o.Clock.Now(), state: monitoring.Standalone}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	if err := s.start(ctx); err != nil {
		_ = s.Shutdown(context.WithoutCancel(ctx)) // err is the cause
		return nil, err
	}
	return s, nil
}

func (s *Server) start(ctx context.Context) error {
	for _, line := range s.options.Limits.Describe() {
		s.options.Log.Info(line)
	}
	if s.options.Partitioning {
		if err := s.startPartitioning(ctx); err != nil {
			return err
		}
	}
	if s.options.FTGroup != "" {
		return s.startStandby()
	}
	e, err := s.openEngine(ctx)
	if err != nil {
		return err
	}
	if s.options.Cluster != nil {
		return s.startNode(ctx, e)
	}
	if err := s.serveLocal(ctx, e); err != nil {
		return err
	}
	s.options.Log.Info("Streaming Server is ready")
	return nil
}

func (s *Server) openEngine(ctx context.Context) (*engine.Engine, error) {
	e, release, err := s.options.OpenEngine(ctx)
	s.engine.Store(e)
	if err == nil && release != nil {
		s.onShutdown(release)
	}
	return e, err
}

func (s *Server) onShutdown(cleanup func(context.Context) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cleanups = append(s.cleanups, cleanup)
}

func (s *Server) storeConfig() store.Config {
	c := store.NewConfig(s.options.Store, s.options.StoreType)
	c.Current = s.options.CurrentStore
	c.Limits = s.options.Limits
	c.Clock = s.options.Clock
	c.OnFailure = func(err error) {
		if errors.Is(err, storage.ErrFenced) { // the engine recovers from other failures
			s.fail(fmt.Errorf("lost store lock, aborting: %w", err))
		}
	}
	return c
}

// serveLocal serves the streams of an engine that are not replicated.
func (s *Server) serveLocal(ctx context.Context, e *engine.Engine) error {
	if store.FindRegistry(e, store.NodeName) != nil {
		return errors.New("stan: the store belongs to a node of a cluster, and cannot be used without clustering")
	}
	local, err := store.OpenLocal(ctx, e, s.storeConfig())
	if err != nil {
		return err
	}
	if err := importer.CheckComplete(ctx, local); err != nil {
		return err
	}
	return s.serve(ctx, local, local.ApplyLimits)
}

// serve starts a service on a backend. prepare is called once the store is known to belong to this cluster ID.
func (s *Server) serve(ctx context.Context, b backend, prepare func(context.Context) error) error {
	svc, err := loadService(ctx, &s.options, b, &s.traffic)
	if err != nil {
		return err
	}
	if err := prepare(ctx); err != nil {
		return err
	}
	s.options.Log.Info(fmt.Sprintf("Recovered %d channel(s) and %d client(s)", len(svc.channels), len(svc.clients)))
	if err := svc.start(ctx); err != nil {
		return errors.Join(err, svc.stop(ctx))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.service = svc
	return nil
}

// stopService stops the service, if there is one.
func (s *Server) stopService(ctx context.Context) error {
	s.mu.Lock()
	svc := s.service
	s.service = nil
	s.mu.Unlock()
	if svc == nil {
		return nil
	}
	return svc.stop(ctx)
}

// fail stops serving for good, and notifies the owner. err is nil if this node was removed from its cluster.
func (s *Server) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state == monitoring.Failed || s.state == monitoring.Shutdown {
		return
	}
	s.state = monitoring.Failed
	s.cancel()
	s.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
		defer cancel()
		_ = s.stopService(ctx) // err is the cause
		if s.options.OnStop != nil {
			go s.options.OnStop(err)
		}
	})
}

// setState changes the state of a server that is still running.
func (s *Server) setState(state monitoring.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state != monitoring.Failed && s.state != monitoring.Shutdown {
		s.state = state
	}
}

// Shutdown stops the server and releases its engine. Clients and subscriptions stay in the store.
func (s *Server) Shutdown(ctx context.Context) (err error) {
	s.shutdown.Do(func() {
		s.mu.Lock()
		s.state = monitoring.Shutdown
		s.mu.Unlock()
		s.cancel()
		s.tasks.Wait()
		stopping, cancel := context.WithTimeout(ctx, storeTimeout)
		defer cancel()
		err = s.stopService(stopping)
		for _, cleanup := range slices.Backward(s.cleanups) {
			err = errors.Join(err, cleanup(ctx))
		}
	})
	return err
}
