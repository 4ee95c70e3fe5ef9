package jetstream

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/internal/unstored"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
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
	// reliefTimeout takes its place for a server that is known to have stand-ins, and so to keep publishes.
	reliefTimeout = 10 * time.Second
	// relinkWait is how long a relief waits for a broken link. It is short, because that server may have exited.
	relinkWait = 3 * time.Second
)

// leftPublishes has the publishes that wait for the next frontend of their stream. It is safe for concurrent use.
type leftPublishes struct {
	fetches sync.Map // the name of a server to a *wait.Mutex, which is held during a fetch from it
	offers  sync.Map // the unstoredOffer values that were accepted since their store began to load

	mu       sync.Mutex // guards the fields below, and the lists
	byStream map[meta.ID]*leftList
	advanced map[string]bool // the stores for which advanceLocked has run
}

type leftList struct {
	unstored.List
	assignment *meta.Assignment // when the list was made
	since      time.Time
	advance    int64 // bytes that are given away although the stream has a stand-in; see advanceLocked
}

// unstoredRequest asks for the publishes that are left for the streams of a store.
type unstoredRequest struct {
	Store string `json:"store"`
	// Relieves says that the caller is about to serve the streams, so that their stand-ins must end.
	Relieves bool `json:"relieves,omitempty"`
	// Streams limits Relieves to some streams, unless it is empty. Release 0.12 ignores it, and ends all stand-ins.
	Streams []meta.ID `json:"streams,omitempty"`
}

// relieved returns a function that reports whether the request ends the stand-in of a stream.
func (r *unstoredRequest) relieved() func(meta.ID) bool {
	named := make(map[meta.ID]bool, len(r.Streams))
	for _, id := range r.Streams {
		named[id] = true
	}
	return func(id meta.ID) bool { return r.Relieves && (len(named) == 0 || named[id]) }
}

// unstoredPage is the response to an unstoredRequest.
type unstoredPage struct {
	ByStream map[meta.ID][]unstored.Publish `json:"streams,omitempty"`
	// IsResigning says that the server is still closing streams of the store, which may leave further publishes.
	IsResigning bool `json:"resigning,omitempty"`
	// HasStandIns says that stand-ins remain, whose publishes the server keeps until a request relieves them.
	HasStandIns bool `json:"stand_ins,omitempty"`
}

// leavePublishes keeps publishes for the next frontend of a stream.
func (c *cluster) leavePublishes(a *meta.Assignment, publishes []unstored.Publish) {
	if len(publishes) == 0 {
		return
	}
	queue := contract.Of(c.js.Broker).Streams().Queue(a.Account, a.ID.String())
	if queue == nil || c.isDeleted(a.ID) {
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

func (c *cluster) hasLeftPublishes() bool {
	c.left.mu.Lock()
	defer c.left.mu.Unlock()
	return len(c.left.byStream) > 0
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
		isPassedOver := c.isDeleted(a.ID) || !c.isChangingOwner(a.SharedStore) && hasLeader()
		if isPassedOver && c.isLeft(list) {
			c.reportUnstored(a, len(c.takePublishes(a.ID)), "it was deleted, or has gone on without them")
		}
	}
}

func (c *cluster) isDeleted(id meta.ID) bool {
	a := c.Meta.Get(id)
	return a == nil || a.Deleted
}

// isChangingOwner reports whether this server has stand-ins for a store, or loads it. Asking for the leader of each of
// its streams would only slow that load down.
func (c *cluster) isChangingOwner(store string) bool {
	revision, found := c.loading.Load(store)
	return found && revision == c.Meta.Owner(store).Revision || c.standsInFor(store)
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
// servers that may have stand-ins, and so keep their publishes until fetchFromStandIns.
func (c *cluster) fetchUnstored(ctx context.Context, store string) (standingIn []string) {
	var fetches sync.WaitGroup
	var mu sync.Mutex // guards standingIn
	for _, server := range c.Meta.Servers() {
		if server.Name == c.name || !server.Online {
			continue
		}
		fetches.Go(func() {
			last, err := c.fetchUnstoredFrom(ctx, server.Name, &unstoredRequest{Store: store})
			isOnlySlow := errors.Is(err, context.DeadlineExceeded) && c.online(server.Name)
			mu.Lock()
			defer mu.Unlock()
			if last.HasStandIns || isOnlySlow {
				standingIn = append(standingIn, server.Name)
			}
		})
	}
	fetches.Wait()
	return standingIn
}

// endOwnStandIns ends the stand-ins of this server for a store that it has got back.
func (c *cluster) endOwnStandIns(ctx context.Context, store string) {
	for isEnding := c.standsInFor(store); isEnding; {
		isEnding = c.awaitResignations(ctx, &unstoredRequest{Store: store, Relieves: true})
	}
}

// fetchFromStandIns ends stand-ins of some other servers, and takes over their publishes. It returns the servers that
// have answered, and have further stand-ins.
func (c *cluster) fetchFromStandIns(
	ctx context.Context, servers []string, request *unstoredRequest,
) (standingIn []string) {
	for _, server := range servers {
		last, err := c.fetchUnstoredFrom(ctx, server, request)
		if err != nil && ctx.Err() == nil { // that server counts what it still has as dropped
			c.js.Log.Warn("A former owner of a shared store has not passed on the messages that it keeps",
				"store", request.Store, "server", server, "error", err)
		}
		if last.HasStandIns {
			standingIn = append(standingIn, server)
		}
	}
	return standingIn
}

// fetchUnstoredFrom returns the last page, which has no publishes.
func (c *cluster) fetchUnstoredFrom(
	ctx context.Context, server string, request *unstoredRequest,
) (unstoredPage, error) {
	value, _ := c.left.fetches.LoadOrStore(server, new(wait.Mutex))
	turn := value.(*wait.Mutex)
	turn.Lock() // the pages of two fetches could be added in the wrong order
	defer turn.Unlock()
	for {
		page, err := c.fetchPage(ctx, server, request)
		if len(page.ByStream) == 0 && !page.IsResigning {
			return page, err
		}
		for id, publishes := range page.ByStream {
			if a := c.Meta.Get(id); a != nil {
				c.leavePublishes(a, publishes)
			}
		}
	}
}

// fetchPage asks a server for one page. A relief waits for a slow server, and is repeated while a link is down. The
// first request does neither, because it goes to all servers, and a frozen one must not delay the takeover for long.
func (c *cluster) fetchPage(ctx context.Context, server string, request *unstoredRequest) (unstoredPage, error) {
	limit := unstoredTimeout
	if request.Relieves {
		limit = reliefTimeout
	}
	ctx, cancel := c.withTimeoutFor(ctx, []string{server}, limit)
	defer cancel()
	for retry := c.newRetrier(); ; {
		page, err := c.calls.takeUnstored.Call(ctx, server, request)
		if err == nil || !request.Relieves || errors.Is(err, transport.ErrNoHandler) {
			return page, err
		}
		if !retry.wait(ctx, relinkWait) {
			return page, err
		}
	}
}

// awaitResignations waits briefly until this server serves no stream of a store, and ends the stand-ins that a request
// relieves. It reports whether some of those streams have ended, and others remain.
func (c *cluster) awaitResignations(ctx context.Context, request *unstoredRequest) (isResigning bool) {
	ctx, cancel := context.WithTimeout(ctx, resignationWait)
	defer cancel()
	remaining := func() int {
		served := len(c.servedIn(request.Store)) // first, since a stream stands in before it is no longer served
		ending := c.relieveStandIns(request)
		return served + ending
	}
	before := remaining()
	n := before
	for n > 0 && wait.SleepOn(ctx, c.js.Clock, 5*drainPoll) {
		n = remaining()
	}
	return n > 0 && n < before
}

// giveUnstored handles the call of fetchUnstoredFrom.
func (c *cluster) giveUnstored(ctx context.Context, request *unstoredRequest) unstoredPage {
	isResigning := c.awaitResignations(ctx, request)
	if ctx.Err() != nil { // the caller would not get the response
		return unstoredPage{}
	}
	standingIn := c.standInsOf(request.Store)
	isRelieved := request.relieved()
	maps.DeleteFunc(standingIn, func(id meta.ID, _ bool) bool { return isRelieved(id) })
	advances := c.isLeaving() && !isResigning && !request.Relieves
	c.left.mu.Lock()
	defer c.left.mu.Unlock()
	if advances {
		c.advanceLocked(request.Store)
	}
	page := unstoredPage{
		ByStream: make(map[meta.ID][]unstored.Publish), IsResigning: isResigning, HasStandIns: len(standingIn) > 0,
	}
	room := int64(unstoredPageBytes)
	for id, list := range c.left.byStream {
		wanted := room
		if standingIn[id] { // its publishes stay together, to keep their order if the caller fails to load the stream
			wanted = min(room, list.advance)
		}
		if list.assignment.SharedStore != request.Store || wanted <= 0 {
			continue
		}
		publishes, size := list.Take(wanted)
		page.ByStream[id] = publishes
		list.advance -= size
		room -= size
		if list.Len() == 0 {
			delete(c.left.byStream, id)
		}
	}
	return page
}

// advanceLocked lets the publishes that are now left for a store go before their stand-ins are relieved, because this
// server may have to exit before that. It does so only once. So if the caller fails to load the store, the owner after
// it gets these publishes from the caller first, and the later ones from this server afterwards.
func (c *cluster) advanceLocked(store string) {
	if c.left.advanced[store] {
		return
	}
	c.left.advanced[store] = true
	for _, list := range c.left.byStream {
		if list.assignment.SharedStore == store {
			list.advance = list.Size()
		}
	}
}
