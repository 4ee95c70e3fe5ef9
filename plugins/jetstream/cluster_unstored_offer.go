package jetstream

import (
	"context"
	"maps"
	"slices"

	"github.com/trellismq/trellis/internal/base/wait"
)

// A server that stops cannot wait for a slow load, or a long outage, of its former shared store. It then has a server
// that stays fetch the publishes that it keeps.

// unstoredOffer asks a server to fetch the publishes that the caller has left for the streams of a store.
type unstoredOffer struct {
	Store  string `json:"store"`
	Server string `json:"server"`
}

// passOnUnstored ends this server's stand-ins, and offers all left publishes to other servers. Those that no server
// takes are counted as dropped when JetStream closes.
func (c *cluster) passOnUnstored(ctx context.Context) {
	c.standIns.mu.Lock()
	groups := maps.Clone(c.standIns.byStore)
	c.standIns.mu.Unlock()
	if !c.hasStayingPeer() {
		return
	}
	stores := make(map[string]bool)
	for store, group := range groups {
		stores[store] = true // also without publishes, so that its next owner does not wait for this server
		c.abandon(group, everyStandIn)
		for c.standsInFor(store) && wait.SleepOn(ctx, c.js.Clock, drainPoll) {
		}
	}
	c.left.mu.Lock()
	for _, list := range c.left.byStream {
		stores[list.assignment.SharedStore] = true
	}
	c.left.mu.Unlock()
	delete(stores, "") // no other server can store the publishes of a local store
	for store := range stores {
		c.offerUnstored(ctx, store, c.heirsOf(store))
	}
}

// heirsOf returns the servers that stay, with the next owner of a store first.
func (c *cluster) heirsOf(store string) (heirs []string) {
	owner := c.Meta.Owner(store).Owner
	for _, s := range c.Meta.Servers() {
		switch {
		case !c.isStayingPeer(s):
		case s.Name == owner: // it has already asked the others, and would serve the streams without the publishes
			heirs = slices.Insert(heirs, 0, s.Name)
		default:
			heirs = append(heirs, s.Name)
		}
	}
	return heirs
}

// offerUnstored returns when one of some servers has fetched the publishes of a store, or none can.
func (c *cluster) offerUnstored(ctx context.Context, store string, servers []string) {
	for _, server := range servers {
		calling, cancel := c.withTimeoutFor(ctx, []string{server}, reliefTimeout)
		_, err := c.calls.offerUnstored.Call(calling, server, &unstoredOffer{Store: store, Server: c.name})
		cancel()
		if err == nil {
			return
		}
		c.js.Log.Debug("A server has not taken the messages that wait for a shared store",
			"store", store, "server", server, "error", err)
	}
}

// acceptUnstored handles the call of offerUnstored.
func (c *cluster) acceptUnstored(ctx context.Context, offer *unstoredOffer) struct{} {
	c.fetchFromStandIns(ctx, []string{offer.Server}, &unstoredRequest{Store: offer.Store, Relieves: true})
	c.left.offers.Store(*offer, true)
	return struct{}{}
}

// forgetOffers is called before the load of a store.
func (c *cluster) forgetOffers(store string) {
	for offer := range c.left.offers.Range {
		if offer.(unstoredOffer).Store == store {
			c.left.offers.Delete(offer)
		}
	}
}

// withoutOffering leaves out the servers that have passed their publishes on during the load of a store.
func (c *cluster) withoutOffering(store string, servers []string) []string {
	return slices.DeleteFunc(servers, func(server string) bool {
		_, hasOffered := c.left.offers.Load(unstoredOffer{Store: store, Server: server})
		return hasOffered
	})
}
