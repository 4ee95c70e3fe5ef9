package streaming

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/migration/stan"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	stanserver "github.com/trellismq/trellis/plugins/streaming/internal/server"
	"github.com/trellismq/trellis/plugins/streaming/limits"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/plugins/system"
	"github.com/trellismq/trellis/sdk/storage"
)

// service owns the NATS Streaming server.
type service struct {
	streamhost.Host
	server atomic.Pointer[streamingServer] // nil unless it runs; read it with recovered
	// recovering is held from the end of the import until server is set. The server logs that it is ready in
	// between, and monitoring and commands must find it once that line is logged.
	recovering wait.RWMutex

	user    natsconn.User // whose permissions its in-process connections have
	account string        // on this server; set at the start
}

// recovered returns the server, or nil if none runs. It waits for one that is recovering.
func (s *service) recovered() *streamingServer {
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

// Runs implements [streamhost.Streaming].
func (s *service) Runs() bool { return s.recovered() != nil }

// ClusterNode implements [streamhost.Streaming].
func (s *service) ClusterNode() streamhost.StreamingNode {
	if server := s.server.Load(); server != nil && server.Node() != nil {
		return server.Node()
	}
	return nil
}

// component runs NATS Streaming on the server's engine. It starts in the Listen phase because it may connect
// as a client, and because it looks for other servers with its cluster ID.
func (s *service) component() module.Component {
	return module.Component{
		Name:            "streaming",
		Enabled:         func(o *config.Options) bool { return o.Streaming != nil && o.Streaming.FTGroup == "" },
		UsesEngine:      true,
		NeedsStreams:    true,
		NeedsTransforms: true,
		Listen:          s.start,
		Prepare:         s.prepareUser,
		Stop:            s.stop,
		Monitor: func(m *monitor.Source) {
			m.Streaming = s.running
			m.StreamingWarnings = s.warnings
		},
		Endpoints: func() []system.Endpoint {
			return []system.Endpoint{
				system.About(streamhost.StreamingRescue.Serve(s.rescue)).Slowly(),
				system.About(streamhost.StreamingLost.Serve(s.declareLost)).Slowly(),
			}
		},
	}
}

// standbyComponent runs a member of a fault tolerance group, which opens an engine of its own when it
// becomes active.
func (s *service) standbyComponent() module.Component {
	return module.Component{
		Name:            "streaming standby",
		Enabled:         func(o *config.Options) bool { return o.Streaming != nil && o.Streaming.FTGroup != "" },
		NeedsStreams:    true,
		NeedsTransforms: true,
		Listen:          s.start,
		Prepare:         s.prepareUser,
		Stop:            s.stop,
	}
}

func (s *service) running() monitor.StreamingServer {
	if server := s.recovered(); server != nil {
		return server
	}
	return nil
}

func (s *service) start(o *config.Options) error {
	process := s.Process()
	log := host.NewLog(streamingLog{s.Logger, o.Streaming.Debug, process.ForceDebugf})
	options, err := s.prepare(o, log)
	if o.Streaming.Trace {
		options.Tracef = func(format string, args ...any) { process.ForceTracef(streamingPrefix+format, args...) }
	}
	var server *stanserver.Server
	if err == nil {
		s.recovering.Lock()
		defer s.recovering.Unlock()
		server, err = stanserver.Start(s.Context, options)
	}
	if err != nil {
		return fmt.Errorf("%sFailed to start: %w", streamingPrefix, err)
	}
	s.server.Store(&streamingServer{server, options.Limits.Resolved()})
	return nil
}

// prepare returns the complete options of the server. Unless the store is shared, it imports old data into it.
func (s *service) prepare(o *config.Options, log *slog.Logger) (options stanserver.Options, err error) {
	plan, err := store.NewPlan(o, s.Plugins())
	if err != nil {
		return options, err
	}
	options = configuredStreamingOptions(o.Streaming, stan.StoreType(plan))
	options.Store, options.Log, options.OnStop = plan.Of(store.Streaming), log, s.stopped
	options.Clock = s.Clock
	options.Network, s.account, err = s.network(o, log)
	if err != nil {
		return options, err
	}
	options.Transforms = streamingTransforms{contract.Of(s.Broker()).Transforms().Delegate(s.account)}
	options.BridgeIsClient = natsconn.IsExternal(options.Network)
	options.HasPermissions = func() bool { return o.Streaming.NATSURL != "" || s.Broker().Sessions().AuthRequired() }
	if plan.Standby != nil {
		options.OpenEngine = func(ctx context.Context) (*engine.Engine, func(context.Context) error, error) {
			return s.openShared(ctx, o.Streaming, plan, log)
		}
		return options, nil
	}
	chosen := s.Stores().Of(store.Streaming)
	if chosen == nil {
		return options, errors.New("the store is encrypted, and its key is missing or wrong")
	}
	if chosen.Description().Capabilities&storage.Persistent != 0 { // or the registry would not outlast new channels
		options.CurrentStore = func() string { return s.Stores().NameOf(store.Streaming) }
	}
	if options.Cluster != nil {
		options.Cluster.IncarnationOf = func(name string) uint64 { return streamhost.Incarnation(s.Stores(), name) }
		options.Cluster.Inquiry = wiring.Get[streamhost.MoveInquiry](s.Contract())
		options.Cluster.Doctor = wiring.Get[streamhost.DoctorInquiry](s.Contract())
		options.Cluster.Incarnation, err = chosen.Incarnation(s.Context)
		if err != nil {
			return options, err
		}
	}
	options.OpenEngine = func(context.Context) (*engine.Engine, func(context.Context) error, error) {
		return s.Engine(), nil, nil
	}
	return options, s.importAtStart(s.Context, o.Streaming, stan.ConfiguredTarget(o.Streaming, plan, s.Engine()), log)
}

// stopped shuts the server down after the streaming server has ended by itself.
func (s *service) stopped(err error) {
	if err != nil {
		s.Fail(fmt.Errorf("%s%w", streamingPrefix, err))
		return
	}
	s.Process().Quit()
}

func (s *service) stop(ctx context.Context) {
	server := s.server.Swap(nil)
	if server == nil {
		return
	}
	// JetStream stops later, and decides itself when to give a store up. Streaming acknowledges every publish.
	isLastUser := s.Context.Err() != nil && !configured.JetStream(s.Options())
	if isLastUser {
		defer s.Stores().CloseSilent(context.WithoutCancel(ctx), func(string) bool { return true })()
	}
	if err := server.Shutdown(ctx); err != nil {
		s.Logger.Errorf("%sError during shutdown: %v", streamingPrefix, err)
	}
}

const streamingPrefix = "STREAM: "

// streamingLog prefixes the lines of NATS Streaming. Its debug setting is separate from the server's.
type streamingLog struct {
	out    broker.Logger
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
