package peer

import (
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/internal/base/logf"
)

// Host is the local server as its peer connections see it. It is safe for concurrent use.
type Host struct {
	dispatcher *delivery.Dispatcher
	log        logf.Logger
	unwatch    func()

	accounts sync.Map      // name to *delivery.Account, for the active accounts
	removals atomic.Uint64 // counts removed accounts

	activator *activator // nil without an Activation

	received    outbox.Counter
	slow, stale atomic.Int64

	mu struct {
		sync.Mutex
		established map[*Conn]struct{}
		sent        outbox.Traffic // by closed connections
	}
}

// Totals are the statistics of all connections since the start.
type Totals struct {
	Received, Sent                  outbox.Traffic
	SlowConsumers, StaleConnections int64
}

// NewHost starts tracking the accounts and the local interest of d.
func NewHost(d *delivery.Dispatcher, log logf.Logger) *Host {
	h := &Host{dispatcher: d, log: log}
	h.mu.established = make(map[*Conn]struct{})
	h.unwatch = d.WatchAccounts(h.accountChanged)
	return h
}

// Close stops tracking. All connections must have been closed.
func (h *Host) Close() {
	h.activator.close()
	h.unwatch()
}

// Totals returns the statistics.
func (h *Host) Totals() Totals {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := Totals{h.received.Load(), h.mu.sent, h.slow.Load(), h.stale.Load()}
	for c := range h.mu.established {
		sent, _ := c.target.Outbox().Stats()
		t.Sent.Add(sent)
	}
	return t
}

// account returns an active account, or nil. An inactive one has neither subscribers nor publishers.
func (h *Host) account(name string) *delivery.Account {
	a, _ := h.accounts.Load(name)
	account, _ := a.(*delivery.Account)
	return account
}

func (h *Host) accountChanged(a *delivery.Account, active bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if active {
		h.accounts.Store(a.Name(), a)
	} else {
		h.accounts.Delete(a.Name())
		h.removals.Add(1)
	}
	for c := range h.mu.established {
		c.interest.accountChanged(a, active)
	}
}

func (h *Host) add(c *Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !c.Closed() {
		h.mu.established[c] = struct{}{}
		h.dispatcher.CountPeer(c.target.Peer(), 1)
		h.dispatcher.Peers().Add(c, c.target.Peer().ID, c.config.Kind != delivery.KindLeaf)
	}
}

func (h *Host) remove(c *Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, isEstablished := h.mu.established[c]; isEstablished {
		h.dispatcher.CountPeer(c.target.Peer(), -1)
	}
	delete(h.mu.established, c)
	h.dispatcher.Peers().Remove(c)
	sent, _ := c.target.Outbox().Stats()
	h.mu.sent.Add(sent)
}
