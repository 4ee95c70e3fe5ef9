package jetstream

import (
	"context"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/delivery/hold"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// The next owner of a shared store relieves the stand-ins in portions (cluster_shared.go). As in a planned change of
// leader, all servers then hold a stream's messages until that owner is subscribed. So no message reaches both servers,
// or neither. The streams of a portion share their holds, and the round trips to the other servers.

const (
	// maxRelief bounds such a hold. It is as long as a publisher waits in an election.
	maxRelief = 5 * time.Second
	// maxSharedHold is the largest request, in bytes, that holds the messages of several streams.
	maxSharedHold = 32 << 10
)

// relieveStandIns makes the stand-ins end that a request relieves. It returns their number, and does not wait for them.
func (c *cluster) relieveStandIns(request *unstoredRequest) (ending int) {
	c.standIns.mu.Lock()
	defer c.standIns.mu.Unlock()
	group := c.standIns.byStore[request.Store]
	if group == nil {
		return 0
	}
	relieves := request.relieved()
	isRelieved := func(in *standIn) bool { return relieves(in.assignment.ID) }
	portion := group.markEnding(isRelieved)
	if len(portion) > 0 {
		go c.relieve(group, request.Store, portion)
	}
	for _, in := range group.members {
		if isRelieved(in) {
			ending++
		}
	}
	return ending
}

// relieve ends some stand-ins of a store, and has their messages held until the streams have a leader.
func (c *cluster) relieve(group *standInGroup, store string, portion []*stream) {
	release := c.holdForNextOwner(store, portion)
	var closes sync.WaitGroup
	for _, s := range portion {
		closes.Go(func() { c.closeStandIn(group, s) })
	}
	closes.Wait()
	c.awaitLeaders(portion)
	release()
	for range portion {
		c.finishStandIn()
	}
}

// holdForNextOwner has all servers hold the messages of some stand-ins, and takes those that are under way.
func (c *cluster) holdForNextOwner(store string, portion []*stream) (release func()) {
	ctx, cancel := context.WithTimeout(c.js.ctx, noticeTimeout) // a frozen server must not delay the handover for long
	defer cancel()
	nextOwner := c.Meta.Owner(store).Owner
	releasesAtHubs := make([]func(), len(portion))
	var calls sync.WaitGroup
	for i, s := range portion { // one by one, since each request to a hub must fit into a control line
		calls.Go(func() { releasesAtHubs[i] = s.local.holdHubs(ctx, s, nextOwner, nil) })
	}
	calls.Wait()
	releaseCluster := c.holdMessages(c.sharedHolds(portion)...)
	c.drain(ctx, portion...)
	return func() {
		releaseCluster()
		for _, releaseHubs := range releasesAtHubs {
			releaseHubs()
		}
	}
}

// sharedHolds returns few requests that together hold the messages of some streams.
func (c *cluster) sharedHolds(streams []*stream) (requests []hold.Request) {
	limit := maxSharedHold
	if maxPayload := c.js.Broker.MaxPayload(); maxPayload >= 0 {
		limit = min(limit, maxPayload)
	}
	type openRequest struct{ index, size int }
	byAccount := make(map[string]*openRequest)
	for _, s := range streams {
		own := s.holdRequest()
		size := len(wire.MustMarshal(own))
		open := byAccount[s.Account]
		if open == nil || open.size+size > limit {
			byAccount[s.Account] = &openRequest{index: len(requests), size: size}
			requests = append(requests, own)
			continue
		}
		open.size += size
		shared := &requests[open.index]
		shared.Subjects = append(shared.Subjects, own.Subjects...)
		shared.Imports = append(shared.Imports, own.Imports...)
	}
	return requests
}

// awaitLeaders waits until the streams of some stand-ins have a leader, or have left their store.
func (c *cluster) awaitLeaders(portion []*stream) {
	ctx, cancel := context.WithTimeout(c.js.ctx, maxRelief)
	defer cancel()
	const parallel = 16 // few, since the calls are repeated while a stream has no leader
	var calls sync.WaitGroup
	for first := range parallel {
		calls.Go(func() {
			for i := first; i < len(portion); i += parallel {
				c.awaitNextLeader(ctx, portion[i])
			}
		})
	}
	calls.Wait()
}

func (c *cluster) awaitNextLeader(ctx context.Context, s *stream) {
	a := s.local.Assignment()
	for ctx.Err() == nil && c.isStillShared(a) {
		if _, _, err := c.awaitStream(ctx, a); err == nil {
			return
		}
		wait.SleepOn(ctx, c.js.Clock, 10*drainPoll)
	}
}
