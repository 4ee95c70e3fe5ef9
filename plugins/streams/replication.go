package streams

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/mesh/gateway"
	"github.com/trellismq/trellis/core/mesh/routing"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/plugins/system"
	"github.com/trellismq/trellis/sdk/storage"
)

// handOverTimeout bounds the transfer of the meta group's leadership when the server stops.
const handOverTimeout = 2 * time.Second

// replicationService owns the transport, the consensus node and the meta group.
type replicationService struct {
	streamhost.Host
	running *streamhost.Replication // nil unless the start has succeeded
	closers []func(context.Context) // in the order of acquisition
	foreign bool                    // a nats-server with JetStream was logged; used only by routeChanged
}

func replicationComponent(h streamhost.Host) module.Component {
	s := &replicationService{Host: h}
	module.Provide[wiring.MetaGroup](h.Contract(), s)
	return module.Component{
		Name:    "replication",
		Stage:   module.BeforeStreams,
		Enabled: configured.Replicated,
		Start:   s.start,
		Prepare: func(_ context.Context, _, next *config.Options) (config.Change, error) {
			return module.OnCommit(func() { s.reload(next) }), nil
		},
		LameDuck: s.lameDuck,
		Stop:     s.stop,
		Endpoints: func() []system.Endpoint {
			return []system.Endpoint{system.About(streamhost.Rescue.Serve(s.rescue)).Slowly()}
		},
	}
}

func validateReplication(o *config.Options) error {
	switch {
	case !configured.Replicated(o):
	case o.Identity.Name == "":
		return errors.New("jetstream cluster requires `server_name` to be set")
	case placementCluster(o) == "":
		return errors.New("jetstream cluster requires `cluster.name` to be set")
	case o.System.Disabled:
		return errors.New("jetstream cluster requires a system account")
	}
	return nil
}

func (s *replicationService) start(ctx context.Context, o *config.Options) error {
	if err := s.open(ctx, o); err != nil {
		return fmt.Errorf("cannot start the JetStream cluster: %w", err)
	}
	return nil
}

func (s *replicationService) open(ctx context.Context, o *config.Options) error {
	if err := consensus.CheckLibrary(); err != nil {
		return err
	}
	account := s.Accounts().System()
	if account == nil {
		return errors.New("it requires a system account")
	}
	r, log := &streamhost.Replication{Stores: s.Stores()}, s.Log
	for _, status := range s.Stores().Statuses() { // before the engine accepts what a store has lost
		if _, err := s.Stores().Store(status.Name).Incarnation(ctx); err != nil {
			log.Error("The store takes no replicas", "error", err)
		}
	}
	metaStore, release, err := s.Stores().OpenMeta(ctx, o)
	if err != nil {
		return err
	}
	s.closers = append(s.closers, release)
	if s.Stores().Store(metaStore.Name()) != metaStore {
		r.OwnStore = metaStore
	}
	metaStore, err = s.locateMeta(ctx, metaStore)
	if err != nil {
		return fmt.Errorf("finding the cluster's metadata: %w", err)
	}
	r.MetaStore.Store(metaStore)
	r.Topology = s.topology
	r.Transport, err = transport.New(transport.Options{
		Broker: s.Broker(), Account: account.Name(), Name: s.Broker().Name(), Domain: o.JetStream.Domain,
		MaxPayload: int(o.Limits.MaxPayload), Log: log,
	})
	if err != nil {
		return err
	}
	answerPeer := wiring.Get[streamhost.MoveInquiry](s.Contract())
	r.Transport.Handle(storeMoveMethod, func(ctx context.Context, _ string, request []byte) ([]byte, error) {
		return answerPeer(ctx, request)
	})
	answerDoctor := wiring.Get[streamhost.DoctorInquiry](s.Contract())
	r.Transport.Handle(doctorMethod, func(ctx context.Context, _ string, request []byte) ([]byte, error) {
		return answerDoctor(ctx, request)
	})
	controller.RefuseComparisons(r.Transport)
	r.Transport.Handle(marksFetchMethod, savedMarksHandler(marksDirectory(o)))
	r.Node = consensus.NewNode(consensus.Options{
		Server: s.Broker().Name(), Network: r.Transport, Logger: log, Loading: true,
		Memory: s.Budgets().Server(),
	})
	r.Transport.Handle(leadsMethod, leadsHandler(r.Node))
	unobserve := func() {}
	if router := s.Router(); router != nil {
		unobserve = router.Observe(func(server routing.Server, joined bool) { s.routeChanged(r, server, joined) })
	}
	s.closers = append(s.closers, func(context.Context) {
		unobserve()
		r.Node.Close()
		r.Transport.Close()
	})
	options := meta.Options{Transport: r.Transport, Node: r.Node, Store: metaStore, Topology: s.topology, Log: log}
	options.Self, options.Disconnected = s.describe(r, o), s.disconnectedAccounts
	options.Restored = meta.RestoreNotes{Catalogue: s.Stores().Catalogue()}
	options.HasStreams = slices.ContainsFunc(s.Stores().Statuses(), func(s store.Status) bool { return s.Logs > 0 })
	options.SharedStores = s.Stores().Shared()
	if r.Meta, err = meta.Open(ctx, options); err != nil {
		return err
	}
	s.closers = append(s.closers, r.Meta.Close)
	unfollow, err := s.followExtension(o, r.Meta)
	if err != nil {
		return err
	}
	s.closers = append(s.closers, func(context.Context) { unfollow() })
	unwatchShutdown := context.AfterFunc(s.Context, func() { announceLeaving(r) })
	s.closers = append(s.closers, func(context.Context) { unwatchShutdown() })
	s.running = r
	module.Provide(s.Contract(), r)
	return nil
}

// locateMeta returns the usual store of the meta group, unless a move has taken the replica to another one, or has yet
// to bring it.
func (s *replicationService) locateMeta(ctx context.Context, usual *store.Store) (*store.Store, error) {
	// The edit that adds move_from also changes the roles, so a start may find the replica still in the source.
	homes := []*store.Store{usual}
	for _, move := range s.Stores().Moves() {
		if source := s.Stores().Store(move.From); source != nil && holdsMeta(source) {
			homes = append(homes, source)
		}
	}
	usual = meta.FirstHome(ctx, s.Broker().Name(), homes)
	var others []*store.Store
	for _, status := range s.Stores().Statuses() {
		if other := s.Stores().Store(status.Name); other != usual && holdsMeta(other) {
			others = append(others, other)
		}
	}
	return meta.Locate(ctx, s.Broker().Name(), usual, others, s.Stores().Catalogue(), s.Log)
}

// holdsMeta reports whether a store is fit for the replica of the meta group.
func holdsMeta(s *store.Store) bool {
	const needed = storage.Local | storage.Persistent
	return s.Description().Capabilities&needed == needed
}

// describe returns what placement needs to know of this server.
func (s *replicationService) describe(r *streamhost.Replication, o *config.Options) meta.ServerInfo {
	maxMemory, maxFile := streamhost.Capacity(o)
	describeStore := func(role store.Role, capacity int64) (info meta.StoreInfo) {
		if name := s.Stores().NameOf(role); slices.Contains(s.Stores().Shared(), name) {
			info.Shared, info.Capacity = name, capacity
			info.Incarnation = r.Incarnation(s.Stores().LocalNameOf(role))
		} else if s.Stores().Store(name) != nil {
			info.Incarnation, info.Capacity = r.Incarnation(name), capacity
		}
		return info
	}
	info := meta.ServerInfo{
		Cluster: placementCluster(o), Alias: placementAlias(o), Tags: o.Identity.Tags, UniqueTag: o.JetStream.UniqueTag,
		File: describeStore(store.Default, maxFile), Memory: describeStore(store.Memory, maxMemory),
	}
	r.ListLocalStores()
	info.Stores = r.LocalStores()
	if limits := o.JetStream.Limits; limits != nil {
		info.MaxGroups = int(limits.MaxHAAssets)
	}
	return info
}

func (s *replicationService) reload(next *config.Options) {
	r := s.Replication()
	if r == nil {
		return // it failed to start during an earlier reload
	}
	described := s.describe(r, next)
	r.Meta.UpdateSelf(func(info *meta.ServerInfo) {
		described.Name, described.Level, described.Incarnation = info.Name, info.Level, info.Incarnation
		described.LameDuck, described.SharedStores = info.LameDuck, info.SharedStores
		described.Unwritable = info.Unwritable
		*info = described
	})
}

// topology returns what the routes and gateways say about the servers that a bootstrap must wait for.
func (s *replicationService) topology() (t meta.Topology) {
	o := s.Options()
	if !configured.Replicated(o) { // a reload is about to enable it, or to stop it
		return meta.Topology{Unanswered: math.MaxInt32}
	}
	t.Extends, t.Single = s.waitsForHub(o), !configured.Peers(o)
	if router := s.Router(); router != nil {
		t.Configured, t.Unanswered = router.Configured()
		for _, server := range router.Servers() {
			if server.Replicates && server.Domain == o.JetStream.Domain {
				t.Peers = append(t.Peers, server.Name)
			}
		}
	}
	t.NeedsAll = o.JetStream.FoundWithAll
	if clusterImport, found := module.Find[wiring.ClusterImport](s.Contract()); found {
		t.Importing = clusterImport.HoldsFounding(t.Unanswered)
	}
	if gateways := s.Gateways(); gateways != nil {
		connections := gateways.Connections(false)
		for _, remote := range o.Gateway.Remotes {
			if remote.Name != o.Gateway.Name && !s.lacksJetStream(remote.Name, o.JetStream.Domain, connections) {
				t.Clusters = append(t.Clusters, remote.Name)
			}
		}
	}
	return t
}

// discoveryTime is how long the JetStream servers of a connected cluster may take to make themselves known.
const discoveryTime = 3 * time.Second

// lacksJetStream reports whether another cluster has been connected for a while, and only by servers that take no part
// in the domain.
func (s *replicationService) lacksJetStream(cluster, domain string, connections []gateway.Connection) (lacks bool) {
	for _, c := range connections {
		if c.Cluster == cluster && c.Replicates && c.Domain == domain {
			return false
		}
		lacks = lacks || c.Cluster == cluster && c.Outbound && s.Clock.Now().Sub(c.Start) > discoveryTime
	}
	return lacks
}

func (s *replicationService) routeChanged(r *streamhost.Replication, server routing.Server, joined bool) {
	if !joined {
		r.Transport.Lost(server.Name)
		return
	}
	r.Transport.Discover()
	if server.JetStream && !s.foreign {
		s.foreign = true
		s.Logger.Warnf("Server %q is a nats-server with JetStream, whose clustering protocol differs. Core messages "+
			"are routed, but its clients and those of Trellis each see only the streams of their own side", server.Name)
	}
}

func (s *replicationService) lameDuck() {
	if r := s.Replication(); r != nil {
		announceLeaving(r)
		s.handOver(s.Context, r)
	}
}

// announceLeaving keeps new leaderships and replicas away from a server that is about to stop.
func announceLeaving(r *streamhost.Replication) {
	r.Node.Leave()
	r.Meta.UpdateSelf(func(info *meta.ServerInfo) { info.LameDuck = true })
}

func (s *replicationService) handOver(ctx context.Context, r *streamhost.Replication) {
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	r.Meta.HandOver(ctx)
}

func (s *replicationService) stop(ctx context.Context) {
	if s.running != nil {
		s.handOver(ctx, s.running)
		s.running = nil
	}
	for _, release := range slices.Backward(s.closers) {
		release(ctx)
	}
	s.closers = nil
}

func (s *replicationService) rescue(request streamhost.RescueRequest) ([]meta.Rescue, error) {
	r := s.Replication()
	streaming, hasStreaming := module.Find[streamhost.Streaming](s.Contract())
	if r == nil && hasStreaming && streaming.Runs() {
		return nil, errors.New("the server does not run clustered JetStream; for NATS Streaming, add --streaming")
	} else if r == nil && s.Lacks("jetstream") {
		return nil, buildinfo.Without("jetstream")
	} else if r == nil {
		return nil, errors.New("the server does not run clustered JetStream")
	}
	ctx, cancel := context.WithTimeout(s.Context, streamhost.RescueTimeout)
	defer cancel()
	if request.Limited() {
		return r.Meta.RescueOne(ctx, request.Account, request.Stream, request.Apply)
	}
	return r.Meta.Rescue(ctx, request.Apply)
}

// Members implements [wiring.MetaGroup].
func (s *replicationService) Members() (names []string) {
	r := s.Replication()
	if r == nil {
		return nil
	}
	for _, server := range r.Meta.Servers() {
		if server.Cluster == s.Broker().Sessions().ClusterName() && !server.Observer {
			names = append(names, server.Name)
		}
	}
	return names
}

// CheckArrivals implements wiring.MetaGroup.
func (s *replicationService) CheckArrivals() error {
	r := s.Replication()
	switch {
	case r != nil:
		return r.Meta.CheckArrivals()
	case configured.Replicated(s.Options()):
		return errors.New("this server has not joined its cluster yet")
	}
	return nil
}
