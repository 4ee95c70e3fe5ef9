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
)

// No queue takes the plain publishes that come through an import, from a leaf node, or from a server without JetStream.
// They need a subscription. So when a server gives up a shared store, because that has failed or the server is about to
// stop, each of its frontends resigns but stays subscribed, as a stand-in. It adds plain publishes to those that it has
// left (cluster_unstored.go), and refuses requests like a stream without a leader.
//
// The next owner relieves the stand-ins when it has loaded the streams. As in a planned change of leader, all servers
// then hold the messages until that owner is subscribed. So no message reaches both servers, or neither.

// maxRelief bounds that hold. It is as long as a publisher waits in an election.
const maxRelief = 5 * time.Second

// maxRelievedStreams is the size of a store up to which its streams stand in at a planned stop. The hold then covers
// the next owner's load. With a larger store, requests would time out in the hold instead of getting "no responders".
const maxRelievedStreams = 40

// standIns has the stand-ins of one server. It is safe for concurrent use.
type standIns struct {
	running         atomic.Int64 // those in byStream, and those that still hold messages for the next owner
	servedAtLeaving sync.Map     // see streamsAtLeaving

	mu       sync.Mutex // guards the field below
	byStream map[*stream]standIn
}

type standIn struct {
	store   string
	relieve context.CancelFunc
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

// passesToNextOwner reports whether the stream's shared store works, and goes to another server because this one stops.
func (s *stream) passesToNextOwner() bool {
	if s.local == nil || s.js.stores == nil {
		return false
	}
	c, a := s.js.cluster, s.local.Assignment()
	if a.SharedStore == "" || a.Deleted || !c.isLeaving() || !c.hasSuccessorFor(a.SharedStore) {
		return false
	}
	held := s.js.stores.Store(a.SharedStore)
	works := held != nil && held.Status().Phase == "online" // otherwise the shutdown would wait in vain
	return works && c.streamsAtLeaving(a.SharedStore) <= maxRelievedStreams
}

// streamsAtLeaving returns how many streams of a store this server served before the first of them resigned.
func (c *cluster) streamsAtLeaving(store string) int {
	count, found := c.standIns.servedAtLeaving.Load(store)
	if !found {
		count, _ = c.standIns.servedAtLeaving.LoadOrStore(store, len(c.servedIn(store)))
	}
	return count.(int)
}

// isLeaving reports whether this server is about to stop. The meta group may learn of that before JetStream does.
func (c *cluster) isLeaving() bool {
	isAnnounced := func(s meta.Server) bool { return s.Name == c.name && s.LameDuck }
	return c.leaving.Load() || slices.ContainsFunc(c.Meta.Servers(), isAnnounced)
}

// hasSuccessorFor reports whether another server can take over a shared store, and is not about to stop itself.
func (c *cluster) hasSuccessorFor(store string) bool {
	return slices.ContainsFunc(c.Meta.Servers(), func(s meta.Server) bool {
		return s.Name != c.name && s.Online && !s.LameDuck && slices.Contains(s.SharedStores, store)
	})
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
	c.standIns.byStream[s] = standIn{a.SharedStore, relieve}
	c.standIns.mu.Unlock()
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

// awaitRelief returns when ctx ends, or when nobody is going to relieve the stand-in of a stream.
func (c *cluster) awaitRelief(ctx context.Context, a *meta.Assignment) {
	ledAt := c.js.Clock.Now()
	for c.isStillShared(a) && wait.SleepOn(ctx, c.js.Clock, stopRenewal) {
		if c.Meta.Leader() != "" {
			ledAt = c.js.Clock.Now()
		}
		if c.js.Clock.Now().Sub(ledAt) > leaderlessLimit { // the next owner may be out of reach
			return
		}
		calling, cancel := context.WithTimeout(ctx, noticeTimeout)
		mayServe, err := c.mayServe(calling, a.SharedStore)
		cancel()
		if mayServe && err == nil { // it has not reached this server
			return
		}
	}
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
	if grant.Confirmed == 0 || grant.Owner == "" || grant.Owner == c.name {
		return false, nil
	}
	isLoading, err := c.calls.isLoading.Call(ctx, grant.Owner, &storeGrant{store, grant.Revision})
	if errors.Is(err, transport.ErrNoHandler) {
		return true, nil
	}
	return !isLoading, err
}

// isLoading handles the call of mayServe. It reports whether this server has yet to serve the streams under a grant.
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

// relieveStandIns makes the stand-ins for the streams of a store end. It does not wait for them.
func (c *cluster) relieveStandIns(store string) {
	c.standIns.mu.Lock()
	defer c.standIns.mu.Unlock()
	for _, in := range c.standIns.byStream {
		if in.store == store {
			in.relieve()
		}
	}
}

// hasStandIn reports whether a frontend has begun to stand in, and has not ended.
func (c *cluster) hasStandIn(s *stream) bool {
	c.standIns.mu.Lock()
	defer c.standIns.mu.Unlock()
	_, found := c.standIns.byStream[s]
	return found
}

// countStandIns returns the number of stand-ins for the streams of a store.
func (c *cluster) countStandIns(store string) (n int) {
	c.standIns.mu.Lock()
	defer c.standIns.mu.Unlock()
	for _, in := range c.standIns.byStream {
		if in.store == store {
			n++
		}
	}
	return n
}
