package jetstream

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
	"github.com/trellismq/trellis/sdk/storage"
)

// No queue takes the plain publishes that come through an import, from a leaf node, or from a server without JetStream.
// They need a subscription. So when a server gives up a shared store, because that has failed or the server is about to
// stop, each of its frontends resigns but stays subscribed, as a stand-in. It adds plain publishes to those that it has
// left (cluster_unstored.go), and refuses requests like a stream without a leader.
//
// The next owner relieves the stand-ins in portions, when it has loaded the streams (cluster_shared.go). As in a
// planned change of leader, all servers then hold a stream's messages until that owner is subscribed. So no message
// reaches both servers, or neither.

// maxRelief bounds that hold. It is as long as a publisher waits in an election.
const maxRelief = 5 * time.Second

// standIns has the stand-ins of one server. It is safe for concurrent use.
type standIns struct {
	running atomic.Int64 // those in byStream, and those that still hold messages for the next owner
	checks  sync.Map     // the name of a store to its *ownerCheck

	mu       sync.Mutex // guards the field below
	byStream map[*stream]standIn
}

type standIn struct {
	stream  meta.ID
	store   string
	relieve context.CancelFunc
}

// ownerCheck is the latest answer of isServedElsewhere for one store.
type ownerCheck struct {
	mu         wait.Mutex // guards the fields below, and is held during the call
	answeredAt time.Time
	isServed   bool
}

// storeGrant names one time that a shared store was given to a server.
type storeGrant struct {
	Store    string `json:"store"`
	Revision uint64 `json:"revision"`
}

// designateStandIn makes a frontend become a stand-in when it resigns.
func (s *stream) designateStandIn() {
	s.standsIn.Store(!s.replicated && len(s.Config().Subjects) > 0)
}

// passesToNextOwner reports whether the stream's shared store goes to another server because this one stops.
func (s *stream) passesToNextOwner() bool {
	if s.local == nil || s.js.stores == nil {
		return false
	}
	c, a := s.js.cluster, s.local.Assignment()
	if a.SharedStore == "" || a.Deleted || !c.isLeaving() {
		return false
	}
	if c.standsInFor(a.SharedStore) { // the handover has begun, and the shutdown waits for it even if the store fails
		return true
	}
	if !c.hasSuccessorFor(a.SharedStore) {
		return false
	}
	held := s.js.stores.Store(a.SharedStore)
	if held == nil {
		return false
	}
	status := held.Status()
	// The next owner may open the store while streams still resign here. After any other failure, the shutdown would
	// wait in vain.
	return status.Phase == "online" || errors.Is(status.Cause, storage.ErrFenced)
}

// isLeaving reports whether this server is about to stop. The meta group may learn of that before JetStream does.
func (c *cluster) isLeaving() bool {
	isAnnounced := func(s meta.Server) bool { return s.Name == c.name && s.LameDuck }
	return c.leaving.Load() || slices.ContainsFunc(c.Meta.Servers(), isAnnounced)
}

// hasSuccessorFor reports whether another server can take over a shared store, and is not about to stop itself.
func (c *cluster) hasSuccessorFor(store string) bool {
	return slices.ContainsFunc(c.Meta.Servers(), func(s meta.Server) bool {
		return c.isStayingPeer(s) && slices.Contains(s.SharedStores, store)
	})
}

func (c *cluster) hasStayingPeer() bool {
	return slices.ContainsFunc(c.Meta.Servers(), c.isStayingPeer)
}

func (c *cluster) isStayingPeer(s meta.Server) bool {
	return s.Name != c.name && s.Online && !s.LameDuck
}

// isStandIn reports whether a frontend is a stand-in, or is about to become one.
func (s *stream) isStandIn() bool { return s.standsIn.Load() }

// resignAsStandIn is resign, but leaves the stream subscribed. The caller has begun a task, which the stand-in ends.
func (s *stream) resignAsStandIn() consumer.Pulls {
	s.applyQueuedAcks()
	pulls := s.consumers.Resign()
	s.publisher.window.Wait()
	s.publisher.outages.handOver()
	s.consumers.Close()
	s.leaveEngine()
	s.js.cluster.beginStandIn(s)
	return pulls
}

func (c *cluster) beginStandIn(s *stream) {
	a := s.local.Assignment()
	ctx, relieve := context.WithCancel(c.js.ctx)
	c.standIns.mu.Lock()
	c.standIns.byStream[s] = standIn{a.ID, a.SharedStore, relieve}
	c.standIns.mu.Unlock()
	c.standIns.checks.Delete(a.SharedStore) // its answer is about an earlier owner
	endNotices := s.keepAnnouncingStop()
	c.standIns.running.Add(1)
	go func() {
		defer c.js.tasks.Done()
		defer c.standIns.running.Add(-1)
		defer relieve()
		c.awaitRelief(ctx, a)
		isRelieved := ctx.Err() != nil && c.js.ctx.Err() == nil
		if isRelieved {
			defer c.holdForNextOwner(s)()
		}
		s.unsubscribeSubjects()
		s.awaitEmptyInbox(context.Background())
		s.closeIntake()
		endNotices()
		s.announce(false)
		c.standIns.mu.Lock()
		defer c.standIns.mu.Unlock()
		delete(c.standIns.byStream, s)
	}()
}

// awaitRelief returns when ctx ends, or when no server is going to relieve the stand-in of a stream.
func (c *cluster) awaitRelief(ctx context.Context, a *meta.Assignment) {
	ledAt := c.js.Clock.Now()
	for c.isStillShared(a) && awaitRenewal(ctx, c.js.Clock) {
		if c.Meta.Leader() != "" {
			ledAt = c.js.Clock.Now()
		}
		if c.js.Clock.Now().Sub(ledAt) > leaderlessLimit { // the next owner may be out of reach
			return
		}
		if c.isServedElsewhere(ctx, a.SharedStore) { // its next owner has not reached this server
			return
		}
	}
}

// isServedElsewhere reports whether another server has confirmed that it no longer loads a store. The stand-ins of the
// store share the answer of each round, since a call for each would slow a large load down.
func (c *cluster) isServedElsewhere(ctx context.Context, store string) bool {
	value, _ := c.standIns.checks.LoadOrStore(store, new(ownerCheck))
	check := value.(*ownerCheck)
	locked := check.mu.LockContext(ctx)
	if !locked {
		return false
	}
	defer check.mu.Unlock()
	if c.js.Clock.Now().Sub(check.answeredAt) < stopRenewal/2 {
		return check.isServed
	}
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	mayServe, err := c.mayServe(ctx, store)
	check.isServed = mayServe && err == nil
	check.answeredAt = c.js.Clock.Now()
	return check.isServed
}

// isStillShared reports whether a stream still exists in the shared store of an earlier assignment, and has its
// subjects. Otherwise another stream may have taken them.
func (c *cluster) isStillShared(earlier *meta.Assignment) bool {
	a := c.Meta.Get(earlier.ID)
	return a != nil && !a.Deleted && a.SharedStore == earlier.SharedStore && slices.Equal(a.Subjects, earlier.Subjects)
}

// hasNoSuccessor reports whether a stand-in's stream is certainly not served by another server.
func (c *cluster) hasNoSuccessor(ctx context.Context, a *meta.Assignment) bool {
	mayServe, _ := c.mayServe(ctx, a.SharedStore)
	return !mayServe && c.isStillShared(a)
}

// mayServe reports whether another server may have subscribed for the streams of a shared store. It also reports true
// with an error, if that server does not answer.
func (c *cluster) mayServe(ctx context.Context, store string) (bool, error) {
	grant := c.Meta.Owner(store)
	if !c.isOpenElsewhere(grant) {
		return false, nil
	}
	isLoading, err := c.calls.isLoading.Call(ctx, grant.Owner, &storeGrant{store, grant.Revision})
	if errors.Is(err, transport.ErrNoHandler) {
		return true, nil
	}
	return !isLoading, err
}

// isOpenElsewhere reports whether another server has opened a store under a grant.
func (c *cluster) isOpenElsewhere(grant meta.Ownership) bool {
	return grant.Confirmed != 0 && grant.Owner != "" && grant.Owner != c.name
}

// isLoading handles the call of mayServe. It reports whether this server has yet to relieve stand-ins under a grant.
func (c *cluster) isLoading(_ context.Context, grant *storeGrant) bool {
	revision, found := c.loading.Load(grant.Store)
	return found && revision == grant.Revision
}

// holdForNextOwner has all servers hold the messages of a stand-in, and takes those that are under way. release waits
// until the stream has a leader.
func (c *cluster) holdForNextOwner(s *stream) (release func()) {
	a := s.local.Assignment()
	ctx, cancel := context.WithTimeout(c.js.ctx, noticeTimeout) // a frozen server must not delay the handover for long
	defer cancel()
	releaseHubs := s.local.holdHubs(ctx, s, c.Meta.Owner(a.SharedStore).Owner, nil)
	releaseCluster := s.holdMessages()
	s.drain(ctx)
	return func() {
		ctx, cancel := context.WithTimeout(c.js.ctx, maxRelief)
		defer cancel()
		for c.isStillShared(a) && wait.SleepOn(ctx, c.js.Clock, 10*drainPoll) {
			if _, _, err := c.awaitStream(ctx, a); err == nil {
				break
			}
		}
		releaseCluster()
		releaseHubs()
	}
}

// relieveStandIns makes the stand-ins end that a request relieves. It returns their number, and does not wait for them.
func (c *cluster) relieveStandIns(request *unstoredRequest) (ending int) {
	c.standIns.mu.Lock()
	defer c.standIns.mu.Unlock()
	for _, in := range c.standIns.byStream {
		if in.store == request.Store && request.relieves(in.stream) {
			in.relieve()
			ending++
		}
	}
	return ending
}

// hasStandIn reports whether a frontend has begun to stand in, and has not ended.
func (c *cluster) hasStandIn(s *stream) bool {
	c.standIns.mu.Lock()
	defer c.standIns.mu.Unlock()
	_, found := c.standIns.byStream[s]
	return found
}

// standsInFor reports whether a stream of a store has a stand-in on this server.
func (c *cluster) standsInFor(store string) bool {
	c.standIns.mu.Lock()
	defer c.standIns.mu.Unlock()
	for _, in := range c.standIns.byStream {
		if in.store == store {
			return true
		}
	}
	return false
}

// standInsOf returns the streams of a store that have a stand-in on this server, or are about to have one.
func (c *cluster) standInsOf(store string) map[meta.ID]bool {
	streams := make(map[meta.ID]bool)
	for _, s := range c.servedIn(store) { // first, since a stream stands in before it is no longer served
		if s.isStandIn() {
			streams[s.local.ID()] = true
		}
	}
	c.standIns.mu.Lock()
	defer c.standIns.mu.Unlock()
	for _, in := range c.standIns.byStream {
		if in.store == store {
			streams[in.stream] = true
		}
	}
	return streams
}

// isAboutToBeRelieved reports whether this server has stand-ins for a store that another server has opened.
func (c *cluster) isAboutToBeRelieved(store string) bool {
	return c.isOpenElsewhere(c.Meta.Owner(store)) && c.standsInFor(store)
}
