package delivery

import (
	"strconv"

	"github.com/trellismq/trellis/core/delivery/interest"
	"github.com/trellismq/trellis/core/delivery/internal/roundtrip"
	"github.com/trellismq/trellis/core/sublist"
)

// This file decides which subscriptions belong into the tables of package interest, from which other servers learn
// what to send.

// countedSubscription is a subscription as an [interest.Subscription].
type countedSubscription Subscription

func (s *countedSubscription) Facts() interest.Facts {
	return interest.Facts{
		Record: &s.record, Subject: s.subject, Queue: s.queue, LeafCluster: s.cluster,
		Weight: max(int(s.peerWeight.Load()), 1), Marked: s.streamMark.Load(), Closed: s.closed.Load(),
	}
}

// Place returns where the subscription is, and its holder if it has one. A shadow is in another account than its
// connection, so it has none.
func (s *countedSubscription) Place() (class interest.Class, holder string) {
	link := s.target.leafLink()
	if link != nil && s.shadowOf == nil {
		holder = holderOf(s.target)
	}
	switch {
	case link != nil && link.Spoke:
		return interest.ClassRemoteLeaf, holder
	case link != nil:
		return interest.ClassOwnLeaf, holder
	case s.leaf:
		return interest.ClassRemoteLeaf, s.cluster
	case s.target.peer != nil:
		return interest.ClassServer, ""
	}
	return interest.ClassLocal, ""
}

func holderOf(t *Target) string {
	if cluster := t.peer.Leaf.Cluster; cluster != "" {
		return cluster
	}
	return " " + strconv.FormatUint(t.id, 10) // no cluster name has a space
}

// announced reports whether the other servers of the cluster learn of the subscription.
func (s *Subscription) announced() bool {
	if link := s.target.leafLink(); link != nil {
		return !link.Spoke
	}
	return !s.localOnly && s.target.hold == nil && (s.target.kind == KindClient || s.target.kind == KindService)
}

// TrackForRoutes starts counting the interest that routes learn of. Counting a subscription as it arrives is much
// cheaper than scanning for it later. One that changes during the scan is seen twice.
func (a *Account) TrackForRoutes() {
	a.local.Track(func() {
		a.interest.Observe(func(c sublist.Change[*Subscription]) { c.Entry.countForRoutes(c.Removed) })
		for _, sub := range a.interest.all() {
			if sub.announced() && sub.target.peer == nil {
				a.local.UpdateScanned((*countedSubscription)(sub))
			} else {
				sub.countForRoutes(false)
			}
		}
	})
}

// LocalInterest returns the interest that the account announces to routes, and tracks it.
func (a *Account) LocalInterest() *interest.Local {
	a.TrackForRoutes()
	return &a.local
}

func (s *Subscription) countForRoutes(removed bool) {
	switch {
	case !s.announced():
	case s.target.peer != nil:
		s.account.local.UpdateLeaf((*countedSubscription)(s), removed)
	default:
		s.account.local.Update((*countedSubscription)(s), removed)
	}
}

// TrackForGateways starts counting the interest of the cluster, and recording which subscriptions are recent.
func (d *Dispatcher) TrackForGateways(a *Account) {
	a.cluster.Track(func() {
		a.interest.follow((*Subscription).countForGateways)
		a.announceResponsesToGateways()
	})
}

// WatchForGateway is [interest.Cluster.Watch]. The account must be tracked for gateways.
func (a *Account) WatchForGateway(w interest.Watcher) (cancel func(withdraw bool)) {
	return a.cluster.Watch(w)
}

func (s *Subscription) countForGateways(removed bool) {
	local := s.announced()
	onRoute := s.target.peer != nil && s.target.kind == KindRouter
	if !s.account.cluster.Tracked() || !local && !onRoute {
		return
	}
	if local && !removed {
		s.account.recent.Add(s.subject)
	}
	s.account.cluster.Update((*countedSubscription)(s), removed)
}

// LeafAnnouncer sends interest on a leaf node connection.
type LeafAnnouncer interface {
	interest.Watcher
	roundtrip.Flusher
	// AfterRoundTrip has the goroutine that reads the connection call done once the other side has processed the
	// interest so far. It must not block.
	AfterRoundTrip(done func())
}

// leafWatcher is a leaf node connection as an [interest.LeafWatcher].
type leafWatcher struct {
	LeafAnnouncer
	source *Source
}

// WatchForLeaf passes to w the interest that the source's leaf node connection is to learn of, and then every change.
func (s *Source) WatchForLeaf(w LeafAnnouncer) (cancel func()) {
	link := s.from.leaf
	a := link.Account
	a.leafs.Track(func() {
		a.interest.follow((*Subscription).countForLeafs)
		a.refreshImplied()
	})
	return a.leafs.Watch(&leafWatcher{w, s}, interest.Link{
		Holder: holderOf(s.from.peer), Spoke: link.Spoke, Isolated: link.Isolated, EntryGroup: link.EntryGroup,
	})
}

// eachLeaf calls do with every leaf node connection of the account.
func (a *Account) eachLeaf(do func(*leafWatcher)) {
	a.leafs.EachWatcher(func(w interest.LeafWatcher) { do(w.(*leafWatcher)) })
}

func (s *Subscription) countForLeafs(removed bool) {
	if !s.localOnly {
		s.account.leafs.Update((*countedSubscription)(s), removed)
	}
}

// announceResponses adds permanent interest in the reply subjects that this server gives the account's services.
func (a *Account) announceResponses() {
	a.firstResponse.Do(func() {
		a.responding.Store(true)
		a.refreshImplied()
		a.announceResponsesToGateways()
		a.local.AddResponses(a.responseWildcard())
	})
}

// announceResponsesToGateways adds the reply subjects of the account's services, once there are any.
func (a *Account) announceResponsesToGateways() {
	if a.cluster.Tracked() && a.responding.Load() {
		a.recent.Add(a.responseWildcard())
		a.cluster.AddResponses(a.responseWildcard())
	}
}

func (a *Account) responseWildcard() string { return responsePrefix + string(a.replyToken) + ".>" }
