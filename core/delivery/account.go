package delivery

import (
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery/hold"
	"github.com/trellismq/trellis/core/delivery/interest"
	"github.com/trellismq/trellis/core/delivery/internal/backlog"
	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/core/delivery/pause"
	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/core/subject"
)

// Account is the routing state of an account that is in use.
type Account struct {
	*account.Account
	dispatcher *Dispatcher
	name       string
	interest   SubscriptionList
	local      interest.Local               // announced to routes
	leafs      interest.Leafs               // announced to leaf nodes
	cluster    interest.Cluster             // announced to gateways
	replies    replypath.Table              // to requesters in other clusters
	recent     replypath.Recent             // the subscriptions of this server, once it is tracked for gateways
	rules      atomic.Pointer[accountRules] // of the current generation
	imports    atomic.Pointer[imports]
	importers  importers
	responses  responseTable    // owed by the account's services
	measured   measuredRequests // made by the account's requesters
	replyToken []byte           // the second token of its services' reply subjects

	firstResponse sync.Once
	responding    atomic.Bool // the account has had a response mapping

	transforms    runner.Account
	backlog       atomic.Pointer[backlog.Queue]     // nil until a message waits for a tenant's transforms
	paused        pause.Table                       // the requests of other servers
	streams       atomic.Pointer[leaderqueue.Index] // nil unless the account has streams in a cluster
	leafStreams   leafStreams
	cachedMatches atomic.Int64
	fanout        fanoutStats
	peerTraffic   [NumKinds]struct{ sent, received outbox.Counter }

	loggedKept                                             atomic.Bool // a stored message was kept from a service
	loggedLeafEvent                                        atomic.Bool // see reportClosed
	loggedLoop, loggedInvalidMapping, loggedRefusedMapping atomic.Bool

	deferralBudget hold.Budget // of all its services; guarded by Holds.mu
}

// Interest returns the account's subscriptions.
func (a *Account) Interest() SubscriptionList { return a.interest }

// ImportsService reports whether the account imports a service on a subject that overlaps pattern.
func (a *Account) ImportsService(pattern string) bool {
	for _, service := range a.imports.Load().services {
		if subject.Intersects(service.Local, pattern) {
			return true
		}
	}
	return false
}

// MatchStats returns the number of cached matches, and the maximum and sum of receivers over all computed matches.
func (a *Account) MatchStats() (cached, maxFanout int, totalFanout uint64) {
	return int(a.cachedMatches.Load()), int(a.fanout.max.Load()), a.fanout.total.Load()
}

// PeerTraffic returns the part of the account's traffic that crossed one kind of connection to other servers.
func (a *Account) PeerTraffic(kind Kind) (sent, received outbox.Traffic) {
	return a.peerTraffic[kind].sent.Load(), a.peerTraffic[kind].received.Load()
}

// fanoutStats counts the receivers of matches.
type fanoutStats struct {
	max   atomic.Int64
	total atomic.Uint64
}

func (f *fanoutStats) add(receivers int) {
	n := int64(receivers)
	f.total.Add(uint64(n))
	for old := f.max.Load(); n > old && !f.max.CompareAndSwap(old, n); old = f.max.Load() {
	}
}
