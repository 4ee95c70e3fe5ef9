package delivery

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/delivery/hold"
)

// While a stream changes its leader on purpose, every server holds the messages for it where they enter the cluster.
// A hold is a set of subscriptions that receive nothing. They mark the match entries, follow the account's imports, and
// keep up the interest of leaf nodes. Routes and gateways do not learn of them. See also package hold.

// holdKind says whom a hold stops.
type holdKind uint8

const (
	holdInCluster holdKind = iota // all publishers
	holdForLeaf                   // the publishers of a hub, within their budgets; see HoldForLeaf
	holdInterest                  // nobody: it only keeps up this server's interest at its hubs; see HoldAtHubs
	holdAtSpoke                   // all publishers but this server's hubs; see HoldAtSpoke
)

// Holds has the holds of a server that have neither been released nor expired. It is safe for concurrent use.
type Holds struct {
	dispatcher *Dispatcher

	mu      sync.Mutex // guards the fields below
	byID    map[string]*activeHold
	started uint64 // number of holds so far
}

// Holds returns the server's holds.
func (d *Dispatcher) Holds() *Holds { return &d.holds }

// activeHold is one request as this server applies it.
type activeHold struct {
	kind     holdKind
	number   uint64 // in the order of their starts
	account  string // of its stream
	start    time.Time
	leaf     *leafHold // nil unless kind is holdForLeaf
	patterns []string
	target   Target // of subs
	subs     []*Subscription
	lease    *hold.Lease
	ended    chan struct{} // closed once subs are removed
	deferred deferredMessages
}

// Apply carries out a request. It does not block.
func (hs *Holds) Apply(r hold.Request) error {
	kind := holdInCluster
	if r.Leaf != "" {
		kind = holdForLeaf
	}
	_, err := hs.apply(r, kind)
	return err
}

// apply returns the hold that a request has started or renewed, if any.
func (hs *Holds) apply(r hold.Request, kind holdKind) (*activeHold, error) {
	if r.ID == "" {
		return nil, errors.New("the hold has no ID")
	}
	scopes := hs.scopesOf(r)
	hs.mu.Lock()
	defer hs.mu.Unlock()
	switch h := hs.byID[r.ID]; {
	case h != nil && r.Release:
		delete(hs.byID, r.ID)
		h.lease.Release()
	case h != nil:
		h.lease.Renew()
		return h, nil
	case len(scopes) > 0 && !r.Release:
		return hs.startLocked(scopes, r, kind)
	}
	return nil, nil
}

func (hs *Holds) startLocked(scopes []holdScope, r hold.Request, kind holdKind) (*activeHold, error) {
	d := hs.dispatcher
	hs.started++
	h := &activeHold{
		kind: kind, number: hs.started, account: r.Account, start: d.config.Clock.Now(),
		lease: hold.NewLease(kind == holdInCluster), ended: make(chan struct{}),
	}
	if kind == holdForLeaf {
		h.leaf = newLeafHoldLocked(scopes, r.Leaf, d.config.Clock.Now())
	}
	h.target = Target{kind: KindService, sweeper: &d.sweeper, hold: h}
	for _, scope := range scopes { // before a publisher can find the hold
		h.patterns = append(h.patterns, scope.subjects...)
	}
	for _, scope := range scopes {
		if err := h.subscribe(scope); err != nil {
			go h.end(d)
			return nil, err
		}
	}
	if hs.byID == nil {
		hs.byID = make(map[string]*activeHold)
	}
	hs.byID[r.ID] = h
	go hs.run(r.ID, h)
	return h, nil
}

func (h *activeHold) subscribe(scope holdScope) error {
	for _, pattern := range scope.subjects {
		config := SubscriptionConfig{Subject: pattern, LocalOnly: h.kind == holdForLeaf}
		sub := NewSubscription(&h.target, scope.account, config)
		if err := sub.Insert(); err != nil {
			return fmt.Errorf("holding %.256q: %w", pattern, err)
		}
		h.subs = append(h.subs, sub)
	}
	return nil
}

// run ends a hold when it is released or has expired.
func (hs *Holds) run(id string, h *activeHold) {
	d := hs.dispatcher
	d.peers.Start() // the silence of a frozen server counts from now, so the flush below does not wait for it anew
	h.lease.AwaitEnd(d.ctx, d.config.Clock)
	hs.mu.Lock()
	if hs.byID[id] == h { // two servers of a leaf cluster request and release the same ID
		delete(hs.byID, id)
	}
	if h.kind == holdForLeaf && h.deferred.wasUsed() {
		h.leaf.account.deferralBudget.Spend(h.leaf.start, d.config.Clock.Now())
	}
	hs.mu.Unlock()
	d.FlushPeers(d.ctx) // the new leader's subscriptions come on another connection than the release
	h.end(d)
}

func (h *activeHold) end(d *Dispatcher) {
	h.deferred.publishAll(d) // while the subscriptions still make later messages line up behind these
	for _, sub := range h.subs {
		sub.Remove()
	}
	close(h.ended) // last, because its waiters match again, and must not find this hold
}
