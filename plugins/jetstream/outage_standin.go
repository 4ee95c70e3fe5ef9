package jetstream

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/subject"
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
// The next owner relieves the stand-ins when it has loaded the streams (outage_relief.go).

// standIns has the stand-ins of one server. It is safe for concurrent use.
type standIns struct {
	running atomic.Int64 // those in byStore, and those that still hold messages for the next owner

	mu      sync.Mutex // guards the field below and the groups, and orders the notices of their members
	byStore map[string]*standInGroup
}

// standInGroup has the stand-ins of one store, and is never empty. They share their timers and calls, since those of
// each stream would slow a large load down.
type standInGroup struct {
	members map[*stream]*standIn
	ended   context.CancelFunc
	// maxWait is how long a shutdown waits for another server to open the store, if publishes are kept.
	maxWait time.Duration
}

type standIn struct {
	assignment *meta.Assignment // when it began
	isEnding   bool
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
	// After a failure of the store, the shutdown may wait in vain. That is worth it only for kept publishes.
	return c.hasSuccessorFor(a.SharedStore) && (!s.js.hasFailed(a.SharedStore) || !s.publisher.outages.isReady())
}

// hasFailed reports whether an owned shared store is unusable. A fenced one is not: its next owner may open it while
// streams still resign here.
func (js *JetStream) hasFailed(store string) bool {
	held := js.stores.Store(store)
	if held == nil {
		return true
	}
	status := held.Status()
	return status.Phase != "online" && !errors.Is(status.Cause, storage.ErrFenced)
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
	maxWait := maxStoreRestart
	if c.isLeaving() && c.js.hasFailed(a.SharedStore) { // as for any store that has failed before the shutdown
		maxWait = maxShutdownStall
	}
	c.standIns.running.Add(1)
	c.standIns.mu.Lock()
	defer c.standIns.mu.Unlock()
	group := c.standIns.byStore[a.SharedStore]
	if group == nil {
		ctx, ended := context.WithCancel(context.Background())
		group = &standInGroup{members: make(map[*stream]*standIn), ended: ended, maxWait: maxWait}
		c.standIns.byStore[a.SharedStore] = group
		go c.renewNotices(ctx, group)
		go c.watchStandIns(ctx, a.SharedStore, group)
	}
	group.members[s] = &standIn{assignment: a}
	if c.isLeaving() {
		// Its own clients' publishes go to the stand-in. A queue would end with this server, and what those clients
		// send to their next server would overtake it.
		s.core().Streams().SetStopped(s.Account, s.queueID(), false)
		s.announceToPeers(true)
	} else {
		s.announce(true)
	}
	if c.js.ctx.Err() != nil { // watchStandIns may have ended the others already
		c.abandonLocked(group, everyStandIn)
	}
}

func everyStandIn(*standIn) bool { return true }

// renewNotices repeats for each member of a group that its store has failed, until ctx ends.
func (c *cluster) renewNotices(ctx context.Context, group *standInGroup) {
	for awaitRenewal(ctx, c.js.Clock) {
		c.standIns.mu.Lock()
		for s := range group.members {
			s.announceToPeers(true)
		}
		c.standIns.mu.Unlock()
	}
}

// watchStandIns ends the members of a group that no server is going to relieve, and all of them when JetStream closes.
// ctx ends with the group.
func (c *cluster) watchStandIns(ctx context.Context, store string, group *standInGroup) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.js.ctx, cancel)()
	defer c.abandon(group, everyStandIn)
	ledAt := c.js.Clock.Now()
	for awaitRenewal(ctx, c.js.Clock) {
		if c.Meta.Leader() != "" {
			ledAt = c.js.Clock.Now()
		}
		earlier := c.membersOf(group) // the answers below may be outdated for later ones
		mayBeOutOfReach := c.js.Clock.Now().Sub(ledAt) > leaderlessLimit
		isHopeless := mayBeOutOfReach || c.isServedElsewhere(ctx, store)
		c.abandon(group, func(in *standIn) bool { return isHopeless && earlier[in] || !c.isStillShared(in.assignment) })
		c.unsubscribeRemoved(group)
	}
}

// unsubscribeRemoved ends the subscriptions of a group to subjects that an edit has removed. Another stream may have
// taken them.
func (c *cluster) unsubscribeRemoved(group *standInGroup) {
	c.standIns.mu.Lock()
	defer c.standIns.mu.Unlock()
	for s, in := range group.members {
		current := c.Meta.Get(in.assignment.ID)
		for _, name := range in.assignment.Subjects {
			if current != nil && !hasSubject(current, name) {
				_ = s.service.Unsubscribe(s.Account, name, "") // it may have ended already
			}
		}
	}
}

func hasSubject(a *meta.Assignment, name string) bool {
	return slices.ContainsFunc(a.Subjects, func(own string) bool { return subject.SubsetOf(name, own) })
}

func (c *cluster) membersOf(group *standInGroup) map[*standIn]bool {
	c.standIns.mu.Lock()
	defer c.standIns.mu.Unlock()
	members := make(map[*standIn]bool, len(group.members))
	for _, in := range group.members {
		members[in] = true
	}
	return members
}

// abandon ends some members of a group without a hold. It does not wait for them.
func (c *cluster) abandon(group *standInGroup, selects func(*standIn) bool) {
	c.standIns.mu.Lock()
	defer c.standIns.mu.Unlock()
	c.abandonLocked(group, selects)
}

func (c *cluster) abandonLocked(group *standInGroup, selects func(*standIn) bool) {
	for _, s := range group.markEnding(selects) {
		go func() {
			c.closeStandIn(group, s)
			c.finishStandIn()
		}()
	}
}

// markEnding returns the selected members that were not ending yet. The caller must end them.
func (g *standInGroup) markEnding(selects func(*standIn) bool) (marked []*stream) {
	for s, in := range g.members {
		if !in.isEnding && selects(in) {
			in.isEnding = true
			marked = append(marked, s)
		}
	}
	return marked
}

// closeStandIn leaves the last publishes of a stand-in with its server, and removes it from its group.
func (c *cluster) closeStandIn(group *standInGroup, s *stream) {
	s.unsubscribeSubjects()
	s.awaitEmptyInbox(context.Background())
	s.closeIntake()
	c.standIns.mu.Lock()
	defer c.standIns.mu.Unlock()
	s.announce(false)
	store := group.members[s].assignment.SharedStore
	delete(group.members, s)
	if len(group.members) == 0 {
		delete(c.standIns.byStore, store)
		group.ended()
	}
}

func (c *cluster) finishStandIn() {
	c.standIns.running.Add(-1)
	c.js.tasks.Done()
}

// isServedElsewhere reports whether another server has confirmed that it no longer loads a store. It has then not
// reached this one.
func (c *cluster) isServedElsewhere(ctx context.Context, store string) bool {
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	mayServe, err := c.mayServe(ctx, store)
	return mayServe && err == nil
}

// isStillShared reports whether a stream still exists in the shared store of an earlier assignment, and has one
// of its subjects.
func (c *cluster) isStillShared(earlier *meta.Assignment) bool {
	a := c.Meta.Get(earlier.ID)
	if a == nil || a.Deleted || a.SharedStore != earlier.SharedStore {
		return false
	}
	return slices.ContainsFunc(earlier.Subjects, func(name string) bool { return hasSubject(a, name) })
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

// hasStandIn reports whether a frontend of a store has begun to stand in, and has not ended.
func (c *cluster) hasStandIn(store string, s *stream) bool {
	c.standIns.mu.Lock()
	defer c.standIns.mu.Unlock()
	group := c.standIns.byStore[store]
	return group != nil && group.members[s] != nil
}

// maxWaitForOpening returns the highest maxWait of this server's groups of stand-ins.
func (c *cluster) maxWaitForOpening() (longest time.Duration) {
	c.standIns.mu.Lock()
	defer c.standIns.mu.Unlock()
	for _, group := range c.standIns.byStore {
		longest = max(longest, group.maxWait)
	}
	return longest
}

// takesOwnQueue reports whether this server is about to stop, and has stand-ins for the store of a stream.
func (c *cluster) takesOwnQueue(account, name string) bool {
	a := c.Meta.Lookup(account, name)
	return a != nil && c.standsInFor(a.SharedStore) && c.isLeaving()
}

// standsInFor reports whether a stream of a store has a stand-in on this server.
func (c *cluster) standsInFor(store string) bool {
	c.standIns.mu.Lock()
	defer c.standIns.mu.Unlock()
	return c.standIns.byStore[store] != nil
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
	if group := c.standIns.byStore[store]; group != nil {
		for _, in := range group.members {
			streams[in.assignment.ID] = true
		}
	}
	return streams
}

// isAboutToBeRelieved reports whether this server has stand-ins for a store that another server has opened.
func (c *cluster) isAboutToBeRelieved(store string) bool {
	return c.isOpenElsewhere(c.Meta.Owner(store)) && c.standsInFor(store)
}
