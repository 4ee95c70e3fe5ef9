package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/internal/migrate/stan"
	"github.com/trellismq/trellis/internal/streaming/limits"
	"github.com/trellismq/trellis/internal/streaming/natsconn"
	stanserver "github.com/trellismq/trellis/internal/streaming/server"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/plugins/system"
	"github.com/trellismq/trellis/sdk/storage"
)

// streamingState is the part of a node that belongs to NATS Streaming.
type streamingState struct {
	server atomic.Pointer[streamingServer] // nil unless it runs; read it with recovered
	// recovering is held from the end of the import until server is set. The server logs that it is ready in
	// between, and monitoring and commands must find it once that line is logged.
	recovering wait.RWMutex

	user    natsconn.User // whose permissions its in-process connections have
	account string        // on this server; set at the start
}

// recovered returns the server, or nil if none runs. It waits for one that is recovering.
func (s *streamingState) recovered() *streamingServer {
	s.recovering.RLock()
	defer s.recovering.RUnlock()
	return s.server.Load()
}

// streamingServer is a running server with its limits.
type streamingServer struct {
	*stanserver.Server
	limits limits.Store
}

// Limits implements monitor.StreamingServer.
func (s *streamingServer) Limits() limits.Store { return s.limits }

// streamingService owns the NATS Streaming server.
type streamingService struct{ *Node }

// streamingComponent runs NATS Streaming on the node's engine. It starts in the Listen phase because it may connect
// as a client, and because it looks for other servers with its cluster ID.
func streamingComponent(n *Node) Component {
	s := streamingService{n}
	return Component{
		Name:       "streaming",
		Features:   []string{config.FeatureStreaming},
		Enabled:    func(o *config.Options) bool { return o.Streaming != nil && o.Streaming.FTGroup == "" },
		UsesEngine: true,
		Listen:     s.start,
		Prepare:    s.prepareUser,
		Stop:       s.stop,
		Monitor: func(m *monitor.Source) {
			m.Streaming = s.running
			m.StreamingWarnings = s.warnings
		},
		Endpoints: func() []system.Endpoint {
			return []system.Endpoint{
				system.About(StreamingRescueVerb, s.rescue).Slowly(),
				system.About(StreamingLostVerb, s.declareLost).Slowly(),
			}
		},
	}
}

// streamingStandbyComponent runs a member of a fault tolerance group, which opens an engine of its own when it
// becomes active.
func streamingStandbyComponent(n *Node) Component {
	s := streamingService{n}
	return Component{
		Name:    "streaming standby",
		Enabled: func(o *config.Options) bool { return o.Streaming != nil && o.Streaming.FTGroup != "" },
		Listen:  s.start,
		Prepare: s.prepareUser,
		Stop:    s.stop,
	}
}

// Failure returns the error that made the node ask for its shutdown, or nil.
func (n *Node) Failure() error {
	if err := n.failure.Load(); err != nil {
		return *err
	}
	return nil
}

func (s streamingService) running() monitor.StreamingServer {
	if server := s.streaming.recovered(); server != nil {
		return server
	}
	return nil
}

func (s streamingService) start(o *config.Options) error {
	debugf := s.config.ForceDebugf
	if debugf == nil {
		debugf = s.log.Debugf
	}
	log := host.NewLog(streamingLog{s.log, o.Streaming.Debug, debugf})
	options, err := s.prepare(o, log)
	if o.Streaming.Trace {
		tracef := s.config.ForceTracef
		if tracef == nil {
			tracef = s.log.Tracef
		}
		options.Tracef = func(format string, args ...any) { tracef(streamingPrefix+format, args...) }
	}
	var server *stanserver.Server
	if err == nil {
		s.streaming.recovering.Lock()
		defer s.streaming.recovering.Unlock()
		server, err = stanserver.Start(s.ctx, options)
	}
	if err != nil {
		return fmt.Errorf("%sFailed to start: %w", streamingPrefix, err)
	}
	s.streaming.server.Store(&streamingServer{server, options.Limits.Resolved()})
	return nil
}

// prepare returns the complete options of the server. Unless the store is shared, it imports old data into it.
func (s streamingService) prepare(o *config.Options, log *slog.Logger) (options stanserver.Options, err error) {
	plan, err := store.NewPlan(o, s.plugins)
	if err != nil {
		return options, err
	}
	options = configuredStreamingOptions(o.Streaming, stan.StoreType(plan))
	options.Store, options.Log, options.OnStop = plan.Of(store.Streaming), log, s.stopped
	options.Clock = s.clock
	options.Network, s.streaming.account, err = s.network(o, log)
	if err != nil {
		return options, err
	}
	options.Transforms = streamingTransforms{s.broker.Sessions().Dispatcher().Delegate(s.streaming.account)}
	options.BridgeIsClient = natsconn.IsExternal(options.Network)
	options.HasPermissions = func() bool { return o.Streaming.NATSURL != "" || s.broker.Sessions().AuthRequired() }
	if plan.Standby != nil {
		options.OpenEngine = func(ctx context.Context) (*engine.Engine, func(context.Context) error, error) {
			return s.openShared(ctx, o.Streaming, plan, log)
		}
		return options, nil
	}
	chosen := s.stores.Of(store.Streaming)
	if chosen == nil {
		return options, errors.New("the store is encrypted, and its key is missing or wrong")
	}
	if chosen.Description().Capabilities&storage.Persistent != 0 { // or the registry would not outlast new channels
		options.CurrentStore = func() string { return s.stores.NameOf(store.Streaming) }
	}
	if options.Cluster != nil {
		options.Cluster.IncarnationOf = func(name string) uint64 { return storeIncarnation(s.stores, name) }
		options.Cluster.Inquiry = s.storeMove.answerPeer
		if options.Cluster.Incarnation, err = chosen.Incarnation(s.ctx); err != nil {
			return options, err
		}
	}
	options.OpenEngine = func(context.Context) (*engine.Engine, func(context.Context) error, error) {
		return s.engine, nil, nil
	}
	return options, s.importAtStart(s.ctx, o.Streaming, stan.ConfiguredTarget(o.Streaming, plan, s.engine), log)
}

// stopped shuts the node down after the streaming server has ended by itself.
func (s streamingService) stopped(err error) {
	if err != nil {
		s.log.Errorf("%s%v", streamingPrefix, err)
		s.failure.Store(&err)
	}
	s.config.Quit()
}

func (s streamingService) stop(ctx context.Context) {
	if server := s.streaming.server.Swap(nil); server != nil {
		if err := server.Shutdown(ctx); err != nil {
			s.log.Errorf("%sError during shutdown: %v", streamingPrefix, err)
		}
	}
}

const streamingPrefix = "STREAM: "

// streamingLog prefixes the lines of NATS Streaming. Its debug setting is separate from the server's.
type streamingLog struct {
	out    Logger
	debug  bool
	debugf func(format string, args ...any)
}

func (l streamingLog) Noticef(format string, args ...any) {
	l.out.Noticef(streamingPrefix+format, args...)
}
func (l streamingLog) Warnf(format string, args ...any) { l.out.Warnf(streamingPrefix+format, args...) }
func (l streamingLog) Errorf(format string, args ...any) {
	l.out.Errorf(streamingPrefix+format, args...)
}
func (l streamingLog) Debug() bool { return l.debug }

func (l streamingLog) Debugf(format string, args ...any) { l.debugf(streamingPrefix+format, args...) }
