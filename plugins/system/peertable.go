package system

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/session"
)

// peerLifetime is how long a report from another server stays valid. Servers repeat their reports much more often.
const peerLifetime = 150 * time.Second

// Peer is another server that shares the system account.
type Peer struct {
	ID, Name, Cluster string
	// Statistics is the statsz object of its latest heartbeat, or nil before the first. It must not be modified.
	Statistics json.RawMessage
}

// peerTable holds the other servers and their connection counts. It is safe for concurrent use.
type peerTable struct {
	ownID string
	// apply receives an account's new remote counts, in order. It must not use the table.
	apply func(account string, remote session.RemoteConnections)

	mu    sync.Mutex
	peers map[string]*peerEntry // by server ID
	// departed holds when servers left, so that their last messages do not bring them back.
	departed map[string]time.Time
}

type peerEntry struct {
	Peer
	state    peerState
	lastSeen time.Time
	counts   map[string]connectionCount // by account; never zero
}

// peerState says whether a peer is believed to run. A killed server sends no farewell, and behind a gateway or a leaf
// node no closed route shows its end. It returns with a new ID, so its old ID must be told from a second server.
type peerState int

const (
	// peerActive is entered with every report.
	peerActive peerState = iota
	// peerDoubted is entered when a server appears that may be the peer's next run. The peer is probed, and counts.
	peerDoubted
	// peerReplaced is entered when the probe gets no answer. The peer does not count, but its entry stays until it
	// expires, so that a late report does not pass for yet another server.
	peerReplaced
)

// mayBeRunOf reports whether two peers may be runs of one server. A server without a name has its ID as its name.
func (p *Peer) mayBeRunOf(other *Peer) bool {
	bothUnnamed := p.Name == p.ID && other.Name == other.ID
	return p.Cluster == other.Cluster && (p.Name == other.Name || bothUnnamed && p.Cluster != "")
}

type connectionCount struct {
	n, leafs int64
	lastSeen time.Time
}

func newPeerTable(ownID string, apply func(string, session.RemoteConnections)) *peerTable {
	return &peerTable{ownID: ownID, apply: apply, peers: map[string]*peerEntry{}, departed: map[string]time.Time{}}
}

// record stores a report, and returns whether its server was unknown.
func (t *peerTable) record(r *peerReport, now time.Time) (discovered bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	id := r.Server.ID
	if _, left := t.departed[id]; left || id == t.ownID {
		return false
	}
	e, known := t.peers[id]
	if !known {
		e = &peerEntry{ID: id, counts: map[string]connectionCount{}}
		t.peers[id] = e
	}
	e.Name = r.Server.Name
	e.Cluster = r.Server.Cluster
	e.state = peerActive
	e.lastSeen = now
	if r.Statistics != nil {
		e.Statistics = r.Statistics
	}
	if r.Account != "" {
		e.counts[r.Account] = connectionCount{r.Connections, int64(r.LeafNodes), now}
		if r.Connections == 0 && r.LeafNodes == 0 {
			delete(e.counts, r.Account)
		}
		t.applyLocked(r.Account)
	}
	return !known
}

// doubtEarlierRuns returns the IDs of the active peers that a newly discovered one may have replaced.
func (t *peerTable) doubtEarlierRuns(id string) (doubted []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	newcomer := t.peers[id]
	if newcomer == nil {
		return nil
	}
	for _, e := range t.peers {
		if e != newcomer && e.state == peerActive && e.mayBeRunOf(&newcomer.Peer) {
			e.state = peerDoubted
			doubted = append(doubted, e.ID)
		}
	}
	return doubted
}

// replace stops counting a doubted peer and its connections, unless it has reported in the meantime.
func (t *peerTable) replace(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.peers[id]
	if e == nil || e.state != peerDoubted {
		return
	}
	e.state = peerReplaced
	for account := range e.counts {
		delete(e.counts, account)
		t.applyLocked(account)
	}
}

// depart removes a server, and ignores its reports until readmit is called.
func (t *peerTable) depart(id string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.departed[id] = now
	t.removeLocked(id)
}

func (t *peerTable) readmit(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.departed, id)
}

// expire drops everything that has outlived peerLifetime.
func (t *peerTable) expire(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := func(at time.Time) bool { return now.Sub(at) > peerLifetime }
	maps.DeleteFunc(t.departed, func(_ string, at time.Time) bool { return old(at) })
	for id, e := range t.peers {
		if old(e.lastSeen) {
			t.removeLocked(id)
			continue
		}
		for account, count := range e.counts {
			if old(count.lastSeen) { // the report of zero was lost
				delete(e.counts, account)
				t.applyLocked(account)
			}
		}
	}
}

func (t *peerTable) removeLocked(id string) {
	e := t.peers[id]
	if e == nil {
		return
	}
	delete(t.peers, id)
	for account := range e.counts {
		t.applyLocked(account)
	}
}

// applyLocked sums an account's counts. Servers with a lower ID are senior.
func (t *peerTable) applyLocked(account string) {
	var remote session.RemoteConnections
	for id, e := range t.peers {
		n := e.counts[account].n
		remote.Leafs += e.counts[account].leafs
		remote.Total += n
		if id < t.ownID {
			remote.Senior += n
		}
	}
	t.apply(account, remote)
}

// list returns the servers, ordered by name.
func (t *peerTable) list() []Peer {
	t.mu.Lock()
	defer t.mu.Unlock()
	peers := make([]Peer, 0, len(t.peers))
	for _, e := range t.peers {
		if e.state != peerReplaced {
			peers = append(peers, e.Peer)
		}
	}
	slices.SortFunc(peers, func(a, b Peer) int { return cmp.Compare(a.Name, b.Name) })
	return peers
}

// hosting returns the number of servers on which an account has connections.
func (t *peerTable) hosting(account string) (servers int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.peers {
		if e.counts[account].n > 0 {
			servers++
		}
	}
	return servers
}
