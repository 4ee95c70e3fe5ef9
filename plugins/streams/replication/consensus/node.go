package consensus

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/turns"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/invariant"
)

// The node has one timer. Limits that are counted in its ticks do not expire while the whole process is paused.
const (
	tickInterval = 250 * time.Millisecond
	pingTicks    = 3    // between two pings to a server; see pingDueLocked
	silenceTicks = 8    // a server that sends not one byte for so long is down
	connectTicks = 16   // a server may need so long to connect to one that has just started
	stallTicks   = 20   // a store that answers nothing for so long has failed
	callTicks    = 20   // how long a server has to answer a Raft call
	fetchTicks   = 480  // the same for a call that a machine answers
	quietTicks   = 8    // between two inspections of a healthy group
	forgetTicks  = 2400 // a server that is down is pinged for so long after the last question about it

	closeTimeout = 10 * time.Second
	// peerWindow is the most bytes of entries that may wait for one server's answers; see turn. A slow server then
	// falls behind in its logs, rather than filling the network's queue.
	peerWindow = 24 << 20
)

// Node runs the groups of one server. It detects failures per server rather than per group, so idle groups are quiet.
type Node struct {
	server        string
	network       Network
	logger        *slog.Logger
	storeLogBytes int64
	peerWindow    int
	cache         *budget.Pool  // of the logs; may be nil
	promiseTime   time.Duration // see lease
	random        *rand.Rand
	mistakes      invariant.Mistakes
	// dropProposal imitates the library refusing an entry. Only builds that check invariants ask it.
	dropProposal func() bool

	leaving atomic.Bool // see Leave
	pauses  pauseWatch

	ticked  signal
	stop    context.CancelFunc
	stopped chan struct{}

	mu       sync.Mutex
	closed   bool
	ticks    uint64
	groups   map[GroupID]*Group
	loading  bool             // see Options.Loading
	expected map[GroupID]bool // stored, and not opened yet
	peers    map[string]*peer
	budgets  map[string]*logBudget
	calls    map[uint64]call
	lastCall uint64
}

// peer is another server.
type peer struct {
	up           bool
	heard, asked uint64    // ticks
	heardAt      time.Time // of the last frame
	watched      uint64    // the tick of the first question or frame
	pinged       uint64    // the tick of the last regular ping
	turns        turns.Scheduler[GroupID, *turn]
	flow         flow
	roundTrip    time.Duration
	warned       bool // about an unreadable frame
}

// call is a request that waits for its answer.
type call struct {
	to      string
	peer    *peer
	ticks   uint64 // that the server has to answer
	sent    uint64 // the tick
	sentAt  time.Time
	arrived uint64       // a tick at which the server had the request; 0 if that is not known
	done    func(*frame) // gets nil if there is no answer
}

// NewNode starts a node, and makes it listen to the network.
func NewNode(o Options) *Node {
	ctx, stop := context.WithCancel(context.Background())
	random := newRandom(o.Seed)
	n := &Node{
		server: o.Server, network: o.Network, logger: cmp.Or(o.Logger, slog.New(slog.DiscardHandler)),
		storeLogBytes: cmp.Or(o.StoreLogBytes, defaultStoreLogBytes), stop: stop, stopped: make(chan struct{}),
		peerWindow: peerWindow, promiseTime: defaultPromiseTime, loading: o.Loading,
		random: random, mistakes: o.Mistakes,
		groups: make(map[GroupID]*Group), peers: make(map[string]*peer), budgets: make(map[string]*logBudget),
		// An answer to an earlier process matches no call.
		calls: make(map[uint64]call), lastCall: random.Uint64N(1 << 48),
	}
	if o.Memory != nil {
		n.cache = &o.Memory.Replication
		n.peerWindow = int(o.Memory.BufferLimit(2*peerWindow) / 2) // a follower holds as much for each leader
	}
	n.pauses.tickedAt.Store(time.Now().UnixNano())
	n.network.Listen(n.receive, n.down)
	go n.run(ctx)
	return n
}

// Server returns this server's name.
func (n *Node) Server() string { return n.server }

func (n *Node) isLocal(m Member) bool { return m.Server == n.server }

// Close closes the groups that are still open, and stops the node.
func (n *Node) Close() {
	n.mu.Lock()
	n.closed = true
	n.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	var closing sync.WaitGroup
	for _, g := range n.Groups() {
		closing.Go(func() {
			if err := g.Close(ctx); err != nil {
				g.logger.Warn("Failed to close the replica", "error", err)
			}
		})
	}
	closing.Wait()
	n.stop()
	<-n.stopped
	n.failCalls(func(call) bool { return true })
}

// Groups returns the open groups, in no particular order.
func (n *Node) Groups() []*Group {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Values(n.groups))
}

// Up reports whether a server has been heard from in the last two seconds. The first question about a server starts
// watching it, so the answer is false until it has replied.
func (n *Node) Up(server string) bool {
	if server == n.server {
		return true
	}
	n.mu.Lock()
	p, known := n.peerLocked(server)
	p.asked = n.ticks
	up := p.up
	n.mu.Unlock()
	if !known {
		n.ping(server)
	}
	return up
}

// Leave says that the server is about to stop. Its replicas then campaign only after all other voters.
func (n *Node) Leave() { n.leaving.Store(true) }

// Leaving reports whether Leave was called.
func (n *Node) Leaving() bool { return n.leaving.Load() }

// lastHeard returns when the last frame of a server arrived, or the zero time.
func (n *Node) lastHeard(server string) time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	if p := n.peers[server]; p != nil {
		return p.heardAt
	}
	return time.Time{}
}

// Down reports whether a server has stopped answering, or has not answered in the time that it takes to connect.
func (n *Node) Down(server string) bool {
	state := n.reachability(server)
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.peers[server]
	return state == unreachable || state == connecting && p != nil && !p.up && p.heard > 0
}

// reachability says whether a server can be asked.
type reachability byte

const (
	unreachable reachability = iota
	connecting               // it is down, but has not been watched for long enough to rely on that
	reachable
)

func (n *Node) reachability(server string) reachability {
	if n.Up(server) {
		return reachable
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if p := n.peers[server]; p != nil && n.ticks-p.watched < connectTicks {
		return connecting
	}
	return unreachable
}

// Expect ends Options.Loading, and lists the groups of which this server has stored a replica. Until such a group is
// opened, its replicas on other servers wait for this one before they vote, for at most 30 seconds.
func (n *Node) Expect(stored []GroupID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.loading = false
	n.expected = make(map[GroupID]bool, len(stored))
	for _, id := range stored {
		if n.groups[id] == nil {
			n.expected[id] = true
		}
	}
}

func (n *Node) peerLocked(server string) (p *peer, known bool) {
	p, known = n.peers[server]
	if !known {
		p = &peer{asked: n.ticks, watched: n.ticks}
		n.peers[server] = p
	}
	return p, known
}

// answersPings reports whether this server waits for the pings of another one, and answers them. The answer carries
// TCP's acknowledgement, so an exchange takes three packets rather than four.
func (n *Node) answersPings(server string) bool { return n.server > server }

// pingDueLocked reports whether to ping a server at this tick. The side that answers does so only if a ping is late. A
// server that is down is pinged at every tick, so that its return is noticed soon.
func (n *Node) pingDueLocked(server string, p *peer) bool {
	waited := n.ticks - p.pinged
	return !p.up || waited > pingTicks || waited == pingTicks && !n.answersPings(server)
}

func (n *Node) ping(server string) { n.send(server, &frame{kind: kindPing}) }

func (n *Node) send(to string, f *frame) { n.network.Send(to, f.encodeParts(uncopiedBytes)...) }

// call sends a request. done is called once, possibly before call returns, and must not block.
func (n *Node) call(to string, f *frame, ticks uint64, done func(*frame)) {
	n.mu.Lock()
	p := n.peers[to]
	if p == nil || !p.up || n.closed {
		n.mu.Unlock()
		done(nil)
		return
	}
	n.lastCall++
	f.call = n.lastCall
	n.calls[f.call] = call{to: to, peer: p, ticks: ticks, sent: n.ticks, sentAt: time.Now(), done: done}
	n.mu.Unlock()
	n.send(to, f)
}

func (n *Node) receive(from string, data []byte) {
	f, err := decodeFrame(data)
	n.mu.Lock()
	p, _ := n.peerLocked(from)
	if err != nil {
		warn := !p.warned
		p.warned = true
		n.mu.Unlock()
		if warn {
			n.logger.Warn("Ignoring unreadable replication frames", "server", from, "error", err)
		}
		return
	}
	returned, closed := !p.up, n.closed
	p.up = true
	p.heard = n.ticks
	p.heardAt = time.Now()
	p.flow.framed = n.ticks
	answersPing := f.kind == kindPing && n.answersPings(from) && p.pinged < n.ticks
	if answersPing {
		p.pinged = n.ticks
	}
	g, opening := n.groups[f.group], n.loading || n.expected[f.group]
	c, answered := n.calls[f.call]
	answered = answered && f.kind == kindAnswer && c.to == from
	if answered {
		delete(n.calls, f.call)
	}
	if answered && c.ticks == callTicks { // a machine may take long
		p.noteAnswer(p.heardAt.Sub(c.sentAt))
	}
	n.mu.Unlock()

	if (returned || answersPing) && !closed {
		n.ping(from)
	}
	if returned && !closed {
		for _, g := range n.Groups() {
			g.serverUp()
		}
	}
	switch {
	case answered:
		c.done(f)
	case f.kind == kindPing || f.kind == kindAnswer:
	case g != nil:
		g.receive(from, f)
	case opening:
		n.refuseWhileOpening(f.group, request{server: from, call: f.call})
	default:
		n.refuse(f.group, request{server: from, call: f.call})
	}
}

// down handles a server whose connection broke or that is silent.
func (n *Node) down(server string) {
	n.mu.Lock()
	p := n.peers[server]
	wasUp := p != nil && p.up
	if wasUp {
		p.up = false
	}
	n.mu.Unlock()
	if !wasUp {
		return
	}
	n.failCalls(func(c call) bool { return c.to == server })
	for _, g := range n.Groups() {
		g.serverDown(server)
	}
}

func (n *Node) failCalls(match func(call) bool) {
	var failed []call
	n.mu.Lock()
	for id, c := range n.calls {
		if match(c) {
			failed = append(failed, c)
			delete(n.calls, id)
		}
	}
	n.mu.Unlock()
	for _, c := range failed {
		c.done(nil)
	}
}

func (n *Node) run(ctx context.Context) {
	defer close(n.stopped)
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			n.pauses.tick(time.Now())
			n.tick()
		case <-ctx.Done():
			return
		}
	}
}

func (n *Node) tick() {
	var watched, due []string
	n.mu.Lock()
	n.ticks++
	now := n.ticks
	for server, p := range n.peers {
		if !p.up && now-max(p.asked, p.heard) > forgetTicks {
			delete(n.peers, server)
			continue
		}
		watched = append(watched, server)
		if n.pingDueLocked(server, p) {
			p.pinged = now
			due = append(due, server)
		}
	}
	n.mu.Unlock()
	n.watchTraffic(watched, now)
	for _, server := range watched {
		n.mu.Lock()
		silent := now-min(now, n.peers[server].heard) > silenceTicks
		n.mu.Unlock()
		if silent {
			n.down(server)
		}
	}
	for _, server := range due {
		n.ping(server)
	}
	n.failCalls(func(c call) bool { return c.expired(now) })
	n.ticked.notify()
	for _, g := range n.Groups() {
		g.tick(now)
	}
}
