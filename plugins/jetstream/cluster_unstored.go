package jetstream

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/internal/unstored"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// A frontend that resigns leaves its kept publishes with its server. The next owner of their store fetches them before
// it serves the streams, and each new frontend inherits those of its stream. They are moved and never copied, so a lost
// response loses them, but nothing stores them twice.

const (
	// unstoredPageBytes is the size of the publishes at which a response is full.
	unstoredPageBytes = 1 << 20
	// resignationWait is how long a former owner delays its response while it still serves streams of the store.
	resignationWait = 2 * time.Second
	// unstoredTimeout bounds one call for publishes, which includes resignationWait.
	unstoredTimeout = 3 * time.Second
)

// leftPublishes has the publishes that wait for the next frontend of their stream. It is safe for concurrent use.
type leftPublishes struct {
	mu       sync.Mutex // guards the field below, and the lists in it
	byStream map[meta.ID]*leftList
}

type leftList struct {
	unstored.List
	assignment *meta.Assignment // when the list was made
	since      time.Time
}

// unstoredRequest asks for the publishes that are left for the streams of a store.
type unstoredRequest struct {
	Store string `json:"store"`
	// Relieves says that the caller is about to serve the streams, so that their stand-ins must end.
	Relieves bool `json:"relieves,omitempty"`
}

// unstoredPage is the response to an unstoredRequest.
type unstoredPage struct {
	ByStream map[meta.ID][]unstored.Publish `json:"streams,omitempty"`
	// IsResigning says that the server is still closing streams of the store, which may leave further publishes.
	IsResigning bool `json:"resigning,omitempty"`
	// HasStandIns says that the server keeps its publishes until a request relieves its stand-ins.
	HasStandIns bool `json:"stand_ins,omitempty"`
}

// leavePublishes keeps publishes for the next frontend of a stream.
func (c *cluster) leavePublishes(a *meta.Assignment, publishes []unstored.Publish) {
	if len(publishes) == 0 {
		return
	}
	queue := contract.Of(c.js.Broker).Streams().Queue(a.Account, a.ID.String())
	if queue == nil {
		c.reportUnstored(a, len(publishes), "it was deleted, or lost its subjects, before its store returned")
		return
	}
	c.left.mu.Lock()
	defer c.left.mu.Unlock()
	list := c.left.byStream[a.ID]
	if list == nil {
		list = &leftList{assignment: a, since: c.js.Clock.Now()}
		c.left.byStream[a.ID] = list
		go c.dropIfPassedOver(list)
	}
	lost := 0
	for _, p := range publishes {
		if !list.Add(p, queue) {
			lost++
		}
	}
	c.reportUnstored(a, lost, "there is no room for them while they wait for its store")
}

// takePublishes removes all publishes that are left for a stream.
func (c *cluster) takePublishes(id meta.ID) []unstored.Publish {
	c.left.mu.Lock()
	defer c.left.mu.Unlock()
	list := c.left.byStream[id]
	if list == nil {
		return nil
	}
	delete(c.left.byStream, id)
	return list.TakeAll()
}

func (c *cluster) isLeft(list *leftList) bool {
	c.left.mu.Lock()
	defer c.left.mu.Unlock()
	return c.left.byStream[list.assignment.ID] == list
}

// hasLeftWithin reports whether publishes wait for their next frontend for less than age.
func (c *cluster) hasLeftWithin(age time.Duration) bool {
	c.left.mu.Lock()
	defer c.left.mu.Unlock()
	for _, list := range c.left.byStream {
		if c.js.Clock.Now().Sub(list.since) < age {
			return true
		}
	}
	return false
}

// dropIfPassedOver drops publishes whose stream is deleted, or is served without them. Its server has then not reached
// this one. They would come after later ones, and the sequences no longer show which are stored.
func (c *cluster) dropIfPassedOver(list *leftList) {
	a := list.assignment
	hasLeader := c.leaderCheck(a.Account, a.Name)
	for wait.SleepOn(c.js.ctx, c.js.Clock, tickInterval) && c.isLeft(list) {
		current := c.Meta.Get(a.ID)
		isPassedOver := current == nil || current.Deleted || hasLeader()
		if isPassedOver && c.isLeft(list) {
			c.reportUnstored(a, len(c.takePublishes(a.ID)), "it was deleted, or has gone on without them")
		}
	}
}

// dropLeftPublishes is called when JetStream closes.
func (c *cluster) dropLeftPublishes() {
	c.left.mu.Lock()
	defer c.left.mu.Unlock()
	for _, list := range c.left.byStream {
		c.reportUnstored(list.assignment, len(list.TakeAll()), "it has ended on this server before its store returned")
	}
	clear(c.left.byStream)
}

func (c *cluster) reportUnstored(a *meta.Assignment, publishes int, reason string) {
	if publishes > 0 {
		c.js.env.Drops().Report(drops.StreamClosed, int64(publishes), 0, func() string {
			return fmt.Sprintf("stream %q in account %q: %s", a.Name, a.Account, reason)
		})
	}
}

// fetchUnstored takes over the publishes that other servers have left for the streams of a shared store. It returns the
// servers that have stand-ins, and so keep their publishes until fetchFromStandIns.
func (c *cluster) fetchUnstored(ctx context.Context, store string) (standingIn []string) {
	var fetches sync.WaitGroup
	var mu sync.Mutex // guards standingIn
	for _, server := range c.Meta.Servers() {
		if server.Name == c.name || !server.Online {
			continue
		}
		fetches.Go(func() {
			last := c.fetchUnstoredFrom(ctx, server.Name, &unstoredRequest{Store: store})
			mu.Lock()
			defer mu.Unlock()
			if last.HasStandIns {
				standingIn = append(standingIn, server.Name)
			}
		})
	}
	fetches.Wait()
	return standingIn
}

// fetchFromStandIns ends the stand-ins of this server and of some others, and takes over their publishes.
func (c *cluster) fetchFromStandIns(ctx context.Context, store string, servers []string) {
	for isEnding := c.countStandIns(store) > 0; isEnding; {
		isEnding = c.awaitResignations(ctx, store, true)
	}
	for _, server := range servers {
		c.fetchUnstoredFrom(ctx, server, &unstoredRequest{Store: store, Relieves: true})
	}
}

// fetchUnstoredFrom returns the last page, which has no publishes.
func (c *cluster) fetchUnstoredFrom(ctx context.Context, server string, request *unstoredRequest) unstoredPage {
	for {
		calling, cancel := c.withTimeoutFor(ctx, []string{server}, unstoredTimeout)
		page, err := c.calls.takeUnstored.Call(calling, server, request)
		cancel()
		if err != nil { // that server counts what it still has as dropped
			c.js.Log.Debug("Failed to ask a server for unstored messages", "server", server, "error", err)
		}
		if len(page.ByStream) == 0 && !page.IsResigning {
			return page
		}
		for id, publishes := range page.ByStream {
			if a := c.Meta.Get(id); a != nil {
				c.leavePublishes(a, publishes)
			}
		}
	}
}

// awaitResignations waits briefly until this server serves no stream of a store. With relieves, it also ends the
// stand-ins. It reports whether some streams have ended, and others remain.
func (c *cluster) awaitResignations(ctx context.Context, store string, relieves bool) (isResigning bool) {
	ctx, cancel := context.WithTimeout(ctx, resignationWait)
	defer cancel()
	remaining := func() int {
		n := len(c.servedIn(store)) // first, since a stream becomes a stand-in before it is no longer served
		if relieves {
			c.relieveStandIns(store)
			n += c.countStandIns(store)
		}
		return n
	}
	before := remaining()
	n := before
	for n > 0 && wait.SleepOn(ctx, c.js.Clock, 10*drainPoll) {
		n = remaining()
	}
	return n > 0 && n < before
}

// giveUnstored handles the call of fetchUnstoredFrom.
func (c *cluster) giveUnstored(ctx context.Context, request *unstoredRequest) unstoredPage {
	store, relieves := request.Store, request.Relieves || c.isLeaving()
	isResigning := c.awaitResignations(ctx, store, relieves)
	if ctx.Err() != nil { // the caller would not get the response
		return unstoredPage{}
	}
	if !relieves && (slices.ContainsFunc(c.servedIn(store), (*stream).isStandIn) || c.countStandIns(store) > 0) {
		// The publishes of a stream stay together, so that they keep their order if the caller fails to load it.
		// A server that has begun to leave meanwhile cannot wait for that, so it has the caller ask again.
		return unstoredPage{IsResigning: isResigning || c.isLeaving(), HasStandIns: true}
	}
	c.left.mu.Lock()
	defer c.left.mu.Unlock()
	page := unstoredPage{ByStream: make(map[meta.ID][]unstored.Publish), IsResigning: isResigning}
	room := int64(unstoredPageBytes)
	for id, list := range c.left.byStream {
		if list.assignment.SharedStore != store || room <= 0 {
			continue
		}
		publishes, size := list.Take(room)
		page.ByStream[id] = publishes
		room -= size
		if list.Len() == 0 {
			delete(c.left.byStream, id)
		}
	}
	return page
}
