package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streaming/internal/channel"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
	"github.com/trellismq/trellis/plugins/streaming/limits"
	"github.com/trellismq/trellis/plugins/streaming/store"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// backend holds the streams of a server, locally or replicated.
type backend interface {
	Registry() *registry.Registry
	Channels(ctx context.Context) (map[string]*engine.Stream, error)
	Create(ctx context.Context, channel string) (*engine.Stream, error)
	Delete(ctx context.Context, channel string) error
}

// service serves clients while its server is active or leads. One that is only loaded describes the stored state.
type service struct {
	*Options
	backend backend
	info    registry.Info
	shared  channel.Shared

	ctx       context.Context // ends with stop
	cancel    context.CancelFunc
	requester *natsconn.Requester // for heartbeats and pings, which must not wait behind publishes
	timers    *clock.Wheel        // of clients and channels; their functions must not block
	tasks     sync.WaitGroup
	window    window
	bridged   []*channelEntry   // does not change after the load
	orphans   []*registry.Group // stored for channels that do not exist

	mu       wait.Mutex // in a cluster, the creation of a channel holds it until the other nodes have answered
	serving  bool
	clients  map[string]*client
	connIDs  map[string]*client
	probes   map[string]*probe                // by client ID
	channels map[string]*channelEntry         // by name
	folded   map[string]*channelEntry         // by name in lower case
	acks     map[string]*channel.Subscription // the active subscriptions, by ack inbox
	intake   intake

	missingBridges map[string]*missingBridge // by channel; guarded by mu
}

// loadService reads the stored state, and changes nothing.
func loadService(ctx context.Context, o *Options, b backend, traffic *channel.Traffic) (*service, error) {
	stored, err := b.Registry().Load(ctx)
	if err != nil {
		return nil, err
	}
	if stored.Info == nil {
		stored.Info = registry.Info{ClusterID: o.ClusterID}.WithDefaults(o.DiscoverPrefix)
	} else if stored.Info.ClusterID != o.ClusterID {
		return nil, fmt.Errorf("cluster ID %q does not match recovered value of %q", o.ClusterID, stored.Info.ClusterID)
	}
	s := &service{
		Options: o, backend: b, info: *stored.Info,
		clients: make(map[string]*client), connIDs: make(map[string]*client), probes: make(map[string]*probe),
		channels: make(map[string]*channelEntry), folded: make(map[string]*channelEntry),
		acks: make(map[string]*channel.Subscription),
	}
	s.window.drained = make(chan struct{}, 1)
	s.intake.publishPrefix = []byte(s.info.Publish + ".")
	s.shared.Registry, s.shared.Log, s.shared.Traffic, s.shared.Released = b.Registry(), o.Log, traffic, s.window.release
	s.shared.Tracef = o.Tracef
	s.shared.Clock = o.Clock
	s.shared.EnforcesMaxPayload = natsconn.IsExternal(o.Network)
	streams, err := b.Channels(ctx)
	if err != nil {
		return nil, err
	}
	s.addBridgedChannels(streams)
	s.noteMissingBridges(stored.Bridges)
	for name, stream := range streams {
		if s.channels[name] == nil {
			s.addChannelLocked(name, store.Log{Stream: stream})
		}
	}
	for _, c := range stored.Clients {
		s.addClientLocked(*c)
	}
	for _, g := range stored.Groups {
		s.restoreGroup(g)
	}
	return s, nil
}

func (s *service) restoreGroup(g *registry.Group) {
	s.shared.ReserveGroupID(g.ID)
	entry := s.channels[g.Channel]
	if missing := s.missingBridges[g.Channel]; entry == nil && missing != nil {
		missing.groups = append(missing.groups, g)
		return
	}
	if entry == nil {
		s.orphans = append(s.orphans, g)
		return
	}
	for _, sub := range entry.Restore(g, func(id string) *atomic.Bool {
		if c := s.clients[id]; c != nil {
			return &c.unhealthy
		}
		return nil
	}) {
		s.addSubscriptionLocked(sub)
	}
}

// start begins to serve. The service must be stopped even if it fails.
func (s *service) start(ctx context.Context) (err error) {
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.timers = clock.NewWheel(s.Clock)
	s.requester, err = natsconn.NewRequester(s.network(), s.connName("hb"), s.ping)
	if err != nil {
		return err
	}
	if s.Cluster == nil && s.FTGroup == "" && !s.Partitioning {
		if err := s.checkAlone(ctx); err != nil {
			return err
		}
	}
	s.removeOrphans(s.orphans)
	if err := s.shared.Registry.Write(ctx, &s.info); err != nil {
		return fmt.Errorf("stan: cannot write to the store: %w", err)
	}
	if err := s.recordBridges(ctx); err != nil {
		return fmt.Errorf("stan: cannot write to the store: %w", err)
	}
	if err := s.startBridges(); err != nil {
		return err
	}
	s.shared.Conn, err = s.network().Connect(s.connName("general"), s.handler())
	if err != nil {
		return err
	}
	return s.serve()
}

func (s *service) removeOrphans(groups []*registry.Group) {
	for _, g := range groups {
		s.Log.Warn(fmt.Sprintf("Removing a subscription of channel %q, which no longer exists", g.Channel))
		s.shared.Registry.Delete(g)
	}
}

// serve subscribes, and starts deliveries and timers.
func (s *service) serve() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	subjects := []string{s.info.AckPrefix + "*"}
	for inbox := range s.acks {
		if !strings.HasPrefix(inbox, s.info.AckPrefix) && limits.IsLiteralSubject(inbox) { // imported
			subjects = append(subjects, inbox)
		}
	}
	for _, pattern := range s.servedPatterns() {
		subjects = append(subjects, s.info.Publish+"."+pattern)
	}
	subjects = append(subjects, s.info.Subscribe, s.info.Unsubscribe, s.info.SubClose, s.info.Close, s.info.Discovery)
	if err := subscribeAll(s.requester, s.pingSubject()); err != nil {
		return err
	}
	if err := subscribeAll(s.shared.Conn, subjects...); err != nil {
		return err
	}
	s.serving = true
	for _, entry := range s.channels {
		s.startChannelLocked(entry)
	}
	for _, c := range s.clients {
		s.scheduleHeartbeatLocked(c, s.HeartbeatInterval)
	}
	s.watchMissingBridgesLocked()
	return nil
}

func subscribeAll(c natsconn.Conn, subjects ...string) error {
	for _, subject := range subjects {
		if err := c.Subscribe(subject); err != nil {
			return fmt.Errorf("stan: cannot subscribe to %q: %w", subject, err)
		}
	}
	return c.Flush()
}

func (o *Options) connName(purpose string) string { return "_NSS-" + o.ClusterID + "-" + purpose }

// stop refuses further requests, completes the accepted ones, and saves all positions.
func (s *service) stop(ctx context.Context) (err error) {
	s.mu.Lock()
	served := s.serving
	s.serving = false
	s.flushLocked()
	s.mu.Unlock()
	s.timers.Close()
	s.cancel()
	s.tasks.Wait()

	s.awaitWindow(ctx, 1)              // a stalled bridge would leave no time to save the positions
	for _, entry := range s.channels { // nothing changes them any more
		if entry.bridge != nil {
			entry.bridge.Close()
		}
		entry.Stop()
	}
	if served {
		err = s.shared.Registry.Sync(ctx)
	}
	if errors.Is(err, engine.ErrFollowing) || errors.Is(err, engine.ErrUnknown) {
		err = nil // the next leader redelivers from the last saved positions
	}
	s.shared.Registry.Abandon()
	if s.shared.Conn != nil {
		s.shared.Conn.Close()
	}
	if s.requester != nil {
		s.requester.Close()
	}
	return err
}

// reply sends a response, unless the request had no reply subject. A client that misses it times out.
func reply(c natsconn.Conn, subject string, response interface{ Marshal() ([]byte, error) }) {
	if data, err := response.Marshal(); err == nil && subject != "" {
		_, _ = natsconn.Publish(c, subject, "", data)
	}
}
