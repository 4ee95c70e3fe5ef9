package jetstream

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/host/streamlist"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
)

// Cluster connects a JetStream to the other servers. Internal use: only a Trellis server can supply its parts.
type Cluster struct {
	Meta      *meta.Cluster
	Node      *consensus.Node
	Transport *transport.Transport
	// Incarnation returns the incarnation of a store.
	Incarnation func(store string) uint64
	// Unwritable reports whether the store for file streams refuses messages.
	Unwritable func() bool
	// Stores describes the stores that no other server opens.
	Stores func() map[string]meta.LocalStore
	// LoadAccount enables an account that is resolved on demand, if it may use JetStream.
	LoadAccount func(ctx context.Context, name string)
	// Importing, if set, says what the import of a cluster of nats-server waits for, or returns "".
	Importing func() string
	// LoadTransforms, if set, installs the transforms that Meta records. No stream is served until it succeeds.
	LoadTransforms func(context.Context) error

	// localStore is Options.Store for a copy that cannot be in a shared store. It may be nil.
	localStore  func(api.Storage) string
	recallMarks func(context.Context) error         // a streamhost.MarkRecall, or nil
	checkMark   func(*meta.Assignment, string) bool // a streamhost.MarkCheck, or nil
	// recallRestartMark is a streamhost.RestartMarkRecall, or nil.
	recallRestartMark func(context.Context, *meta.Assignment) error
}

const (
	apiQueue = contract.APIQueue
	// clusterWorkers is how many API requests of one queue run at a time. Most of them wait for another server, and
	// cost only their goroutine. The requests about one stream get only a part of the workers; see dispatch.Lane.
	clusterWorkers = 4096
	// tickInterval is how often leaders are checked and waiting pull requests are reported.
	tickInterval = time.Second
)

// cluster serves the streams that are assigned to this server, and routes API requests.
type cluster struct {
	Cluster
	js   *JetStream
	name string // of this server

	// The endpoint tables. Their handlers route requests, so naming the variables there would be a cycle.
	public, internal []endpoint

	controller *controller.Controller
	feed       *controller.Feed
	calls      calls
	list       *streamlist.Publisher
	clocks     peerClocks
	barrier    sharedBarrier
	stopped    stoppedStreams
	left       leftPublishes
	standIns   standIns
	loading    sync.Map // the name of a shared store to the revision of its grant, until its streams may be served

	stopWatching []func()
	leaving      atomic.Bool // the server is about to stop, and passes on every leadership
	removed      atomic.Bool
	leadsMeta    atomic.Bool
	wasCurrent   bool // in the meta group, at some time since the start; owned by announceServers
	// storage has the last results of Unwritable and Stores, in the fields of those names.
	storage atomic.Pointer[meta.ServerInfo]

	mirrors mirrorIndex
	configs sync.Map // meta.ID to *assignedConfig
	leaders sync.Map // meta.ID to the name of the server that last answered as the stream's leader
	// sharedPulls maps a meta.ID to the last *pullReport of a stream in a shared store that another server owns.
	sharedPulls sync.Map

	orphansSuspected chan struct{} // has a token if deleteOrphans must look again

	followers sync.Map     // account name to *followerTotals
	groups    atomic.Int64 // the open replicas

	// unscaled holds the adopted streams that have fewer replicas than their configuration says.
	unscaled sync.Map // meta.ID to whether a failure to scale was logged
}

// newCluster hands the streams that the engine has found to a controller. They are served when their assignments are
// known.
func newCluster(js *JetStream, parts Cluster) *cluster {
	c := &cluster{Cluster: parts, js: js, name: parts.Meta.Name(), public: endpoints, internal: internalEndpoints}
	c.controller = controller.New(js.ctx, controller.Options{
		Engine: js.Engine, Node: parts.Node, Catalog: parts.Meta, Log: js.Log,
		Moves: parts.Meta,
		Kind:  frontendKind, Incarnation: parts.Incarnation, NewService: c.newLocalCopy, AwaitsData: parts.checkMark,
		RecallMark: parts.recallRestartMark,
	})
	c.feed = controller.NewFeed(c.controller, parts.Meta, describeStored)
	c.feed.Prepare = c.prepare
	if js.deletions != nil {
		c.feed.Foreign = &controller.Foreign{
			Transport: parts.Transport, Deletions: js.deletions, Describe: describeConfig,
		}
	}
	c.clocks.readings = make(map[string]clockReading)
	c.left.byStream = make(map[meta.ID]*leftList)
	c.left.advanced = make(map[string]bool)
	c.standIns.byStore = make(map[string]*standInGroup)
	c.calls = c.newCalls()
	c.orphansSuspected = make(chan struct{}, 1)
	c.storage.Store(new(meta.ServerInfo))
	js.clientQueues.setMaxWorkers(clusterWorkers)
	js.serverQueues.setMaxWorkers(clusterWorkers)
	return c
}

func (c *cluster) start() {
	c.serveCalls()
	c.js.Broker.Sessions().SetFallbackResponder(c.refuseObjectWrite)
	contract.Of(c.js.Broker).Streams().SetDirectory(c.Meta.Capturing)
	c.Meta.ReportLocalBytes(c.localBytes)
	c.stopWatching = []func(){
		c.Meta.Watch(c.assigned), c.Meta.Observe(c.metaChanged), c.Meta.Observe(c.announceServers),
	}
	c.metaChanged()
	c.feed.Start()
	c.js.background(c.run)
	c.js.background(c.watchClocks)
	c.js.background(c.deleteOrphans)
	c.startIngestWatch()
}

// prepare runs before streams are served.
func (c *cluster) prepare(ctx context.Context) error {
	c.compareClocks(ctx)
	if c.recallMarks != nil {
		if err := c.recallMarks(ctx); err != nil {
			return err
		}
	}
	if c.LoadTransforms == nil {
		return nil
	}
	return c.LoadTransforms(ctx)
}

// run does the periodic work until ctx ends.
func (c *cluster) run(ctx context.Context) {
	for wait.SleepOn(ctx, c.js.Clock, tickInterval) {
		c.reportStorage()
		c.confirmList()
		c.expireStopNotices()
		c.scaleAdopted(ctx)
		for _, l := range c.localCopies("") {
			l.tick()
		}
	}
}

// assigned receives every new revision of an assignment.
func (c *cluster) assigned(a *meta.Assignment) {
	var config *api.StreamConfig
	if a.Deleted {
		c.configs.Delete(a.ID)
		c.leaders.Delete(a.ID)
		c.sharedPulls.Delete(a.ID)
	} else if len(a.Subjects) == 0 { // a mirror has none
		config, _ = c.configOf(a) // the stream's own servers report an error
	}
	c.mirrors.set(a, config)
	c.announceSubjects(a)
	c.suspectOrphans()
	if c.lacksReplicas(a) {
		c.unscaled.LoadOrStore(a.ID, false)
	} else {
		c.unscaled.Delete(a.ID)
	}
}

// announceSubjects lets the dispatcher detect messages for the stream while it has no leader.
func (c *cluster) announceSubjects(a *meta.Assignment) {
	s := listed(a)
	stream := leaderqueue.Stream{
		ID: s.ID, Account: s.Account, Name: s.Name, Subjects: s.Subjects, Servers: s.Servers,
		NoAck: s.NoAck, Dormant: s.Dormant,
	}
	if !a.Deleted {
		stream.MaxQueued = c.js.maxBuffered()
		hasLeader := c.leaderCheck(a.Account, a.Name)
		stream.HasLeader = func() bool { return c.takesOwnQueue(a.Account, a.Name) || hasLeader() }
		stream.AwaitStored = func() { c.awaitStoredBy(a.Account, a.Name) }
		stream.Alone = len(a.Members) == 1 && a.Change == nil && a.SharedStore == ""
	}
	contract.Of(c.js.Broker).Streams().Set(stream)
	c.list.Changed(s)
}

// announceServers tells the dispatcher where leaders can be. Until this server has caught up, its assignments may be
// old, so a stream may be in any of the clusters.
func (c *cluster) announceServers() {
	c.wasCurrent = c.wasCurrent || c.Meta.Current()
	servers := c.Meta.Servers()
	locations := c.locate(servers)
	if !c.wasCurrent {
		isExtended := slices.ContainsFunc(servers, func(s meta.Server) bool { return s.Observer })
		for name := range locations {
			locations[name] = leaderqueue.Location{AcrossLeaf: isExtended}
		}
	}
	contract.Of(c.js.Broker).Streams().SetLocations(locations)
	c.confirmList()
}

// locate returns the locations of servers by name. An observer has joined over a leaf node connection.
func (c *cluster) locate(servers []meta.Server) map[string]leaderqueue.Location {
	own, observes := c.clusterName(), c.Meta.Observer()
	locations := make(map[string]leaderqueue.Location, len(servers))
	for _, s := range servers {
		acrossLeaf := s.Observer != observes || observes && s.Cluster != own
		locations[s.Name] = leaderqueue.Location{Cluster: s.Cluster, AcrossLeaf: acrossLeaf}
	}
	return locations
}

// leaderCheck returns a function that reports whether a stream's leader answers. A removed server cannot ask.
func (c *cluster) leaderCheck(account, name string) func() bool {
	return func() bool {
		a := c.Meta.Lookup(account, name)
		if a == nil || c.removed.Load() {
			return a != nil
		}
		ctx, cancel := context.WithTimeout(c.js.ctx, handOverTimeout) // a frozen server would not answer
		defer cancel()
		_, err := c.askLeader(ctx, a, "READY", readyRequest{ForQueue: true}, new(api.StreamResponse))
		return err == nil
	}
}

// awaitStoredBy waits until the leader of a stream has stored what this server has sent to it. If the leader does not
// answer, the queue that asks goes on, and relies on the back-pressure of the inbox.
func (c *cluster) awaitStoredBy(account, name string) {
	a := c.Meta.Lookup(account, name)
	if a == nil || c.removed.Load() {
		return
	}
	flushing, cancel := context.WithTimeout(c.js.ctx, briefFlush)
	defer cancel()
	contract.Of(c.js.Broker).Peers().Flush(flushing) // the messages take another connection than the question
	ctx, cancel := context.WithTimeout(c.js.ctx, handOverTimeout)
	defer cancel()
	_, _ = c.askLeader(ctx, a, "READY", readyRequest{ForQueue: true, Stored: true}, new(api.StreamResponse))
}

// briefFlush bounds a wait for all other servers that only improves an estimate. One of them may be frozen.
const briefFlush = 20 * time.Millisecond

// metaChanged runs when the meta group's leader or servers change.
func (c *cluster) metaChanged() {
	if leads := c.Meta.IsLeader(); !c.leadsMeta.Swap(leads) && leads {
		c.adviseMetaLeader()
	}
	if c.Meta.Removed() && !c.removed.Swap(true) {
		c.js.Log.Error("JetStream being DISABLED, our server was removed from the cluster")
		c.js.adviseServer("REMOVED", "server_removed", "")
		// The other servers take the API requests of this one's clients from now on. The service stays open for the
		// responses to earlier ones, such as the request for this removal.
		contract.Of(c.js.Broker).UnsubscribeEverywhere(c.js.env.Service)
	}
}

// accountEnabled starts serving the streams of an account. The caller must not hold js.mu.
func (c *cluster) accountEnabled(account string) {
	for _, l := range c.localCopies(account) {
		l.Wake()
	}
}

// accountDisabled stops serving the streams of an account. The caller must not hold js.mu.
func (c *cluster) accountDisabled(name string) {
	for _, l := range c.localCopies(name) {
		_ = l.syncService() // stopping cannot fail
		l.Wake()
	}
}

// localCopies returns the copies of an account's streams, or all of them for the empty name.
func (c *cluster) localCopies(account string) (copies []*localCopy) {
	for _, data := range c.controller.CopiesOf(account) {
		copies = append(copies, data.Service().(*localCopy))
	}
	return copies
}

// localCopy returns this server's copy of a stream, or nil.
func (c *cluster) localCopy(id meta.ID) *localCopy {
	if data := c.controller.Copy(id); data != nil {
		return data.Service().(*localCopy)
	}
	return nil
}

// account returns an enabled account, after loading it if necessary, or nil.
func (c *cluster) account(ctx context.Context, name string) *account {
	if c.js.account(name) == nil && c.LoadAccount != nil {
		c.LoadAccount(ctx, name)
	}
	return c.js.account(name)
}

// online reports whether a server can be reached.
func (c *cluster) online(server string) bool { return server == c.name || c.Node.Up(server) }

// withTimeoutFor limits a wait for some servers. It adds two round trips, so that the limit is for their own work.
func (c *cluster) withTimeoutFor(
	ctx context.Context, servers []string, limit time.Duration,
) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, limit+2*c.Node.RoundTrip(servers...))
}

// allDown reports whether all the servers are known to be down, which is more than not having heard from them yet.
func (c *cluster) allDown(servers []string) bool {
	return !slices.ContainsFunc(servers, func(s string) bool { return !c.Node.Down(s) || c.Transport.Up(s) })
}

func (c *cluster) onlineOf(servers []string) []string {
	return slices.DeleteFunc(slices.Clone(servers), func(s string) bool { return !c.online(s) })
}

// close stops all copies. The background tasks have ended.
func (c *cluster) close(ctx context.Context) {
	c.feed.Close()
	for _, stop := range c.stopWatching {
		stop()
	}
	c.list.Close()
	c.js.Broker.Sessions().SetFallbackResponder(nil)
	contract.Of(c.js.Broker).Streams().SetDirectory(nil)
	contract.Of(c.js.Broker).Streams().Clear()
	c.Meta.ReportLocalBytes(nil)
	c.stopCalls()
	c.controller.Close(ctx)
	c.dropLeftPublishes()
}

// assignedConfig is the decoded configuration of one revision of an assignment.
type assignedConfig struct {
	revision uint64
	config   *api.StreamConfig
	err      error
}

// configOf returns the configuration in an assignment, which the caller must not modify.
func (c *cluster) configOf(a *meta.Assignment) (*api.StreamConfig, error) {
	if cached, ok := c.configs.Load(a.ID); ok && cached.(*assignedConfig).revision == a.Revision {
		return cached.(*assignedConfig).config, cached.(*assignedConfig).err
	}
	decoded := &assignedConfig{revision: a.Revision}
	decoded.config, decoded.err = decodeStreamConfig(a.Config)
	if decoded.err != nil {
		decoded.config = nil
		decoded.err = api.ErrStreamOfflineReason.With(decoded.err)
	}
	if !a.Deleted {
		c.configs.Store(a.ID, decoded)
	}
	return decoded.config, decoded.err
}

// streamConfig returns the configuration of a stream on any server, or nil.
func (c *cluster) streamConfig(account, name string) *api.StreamConfig {
	a := c.Meta.Lookup(account, name)
	if a == nil {
		return nil
	}
	config, _ := c.configOf(a)
	return config
}

// specOf describes a stream to the meta group. document is the stored form of the configuration.
func specOf(account string, c *api.StreamConfig, document []byte) meta.Spec {
	return meta.Spec{
		Account: account, Name: c.Name, Config: document, Subjects: c.Subjects, Replicas: max(c.Replicas, 1),
		Memory: c.Storage == api.MemoryStorage, MaxBytes: reservation(c), Placement: placementOf(c.Placement),
		Store: c.Metadata[metakey.Store],
	}
}

func placementOf(p *api.Placement) meta.Placement {
	if p == nil {
		return meta.Placement{}
	}
	return meta.Placement{Cluster: p.Cluster, Tags: p.Tags}
}

// peerID returns the ID under which the API shows a server.
func peerID(server string) string { return broker.ShortHash(server) }
