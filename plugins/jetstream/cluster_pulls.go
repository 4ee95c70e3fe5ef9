package jetstream

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// Pull requests wait in the leader's memory, and a client would notice their loss only after its own timeout. So the
// leader reports their reply subjects to the other replicas, periodically and when it resigns. The next leader sends
// each of them "409 Leadership Change" as soon as it can take the repeated request. In a planned change, the leader
// forwards the requests themselves instead.
//
// A stream in a shared store has no other replicas. Its owner reports to all servers that may get the store.

// pullHandover is one copy's part in that exchange.
type pullHandover struct {
	mu        sync.Mutex
	inherited consumer.Pulls // last reported by another term's leader

	// Guarded by transferState.mu.
	reporter  *stream // the frontend that made the last report
	reported  consumer.Pulls
	scannedAt int64
}

// pullReport is the message between the replicas.
type pullReport struct {
	ID    meta.ID        `json:"id"`
	Pulls consumer.Pulls `json:"pulls,omitempty"`
}

// reportPulls sends the waiting requests to the other replicas, if they have changed.
func (l *localCopy) reportPulls() {
	locked := l.transfers.mu.TryLock()
	if !locked {
		return
	}
	defer l.transfers.mu.Unlock()
	s, h := l.leader(), &l.pulls
	if s == nil || !s.replicated && l.Assignment().SharedStore == "" {
		h.reporter = nil
		h.reported = nil
		return
	}
	newTerm, now := s != h.reporter, l.env.Now()
	if newTerm {
		h.reported = nil
		h.scannedAt = 0
	}
	pulls := s.consumers.WaitingPulls(h.reported, h.scannedAt)
	if newTerm || !maps.EqualFunc(pulls, h.reported, slices.Equal) {
		l.sendPulls(pulls)
	}
	h.reporter = s
	h.reported = pulls
	h.scannedAt = now
}

// relayPulls moves the waiting requests, except those of one consumer, to a relay. It revokes their last report.
func (l *localCopy) relayPulls(ctx context.Context, relay *consumer.Relay, except string) {
	if l.cluster.leaving.Load() && l.isNeededForMajority() {
		return // the successor could not serve them for long, so it tells their clients of the change
	}
	ctx, cancel := context.WithTimeout(ctx, maxDrainStall)
	defer cancel()
	relay.TakePulls(ctx, except)
	l.pulls.reporter = nil
	l.sendPulls(nil)
}

// isNeededForMajority reports whether a replicated stream stops when this server does.
func (l *localCopy) isNeededForMajority() bool {
	members := l.Assignment().Members
	others := slices.DeleteFunc(l.cluster.onlineOf(members), func(s string) bool { return s == l.cluster.name })
	return len(members) > 1 && len(others) <= len(members)/2
}

// passOnPulls leaves the requests of a resigned frontend to the next leader, which may be this server.
func (l *localCopy) passOnPulls(pulls consumer.Pulls) {
	l.inheritPulls(pulls)
	l.sendPulls(pulls)
}

func (l *localCopy) sendPulls(pulls consumer.Pulls) {
	report, store := pullReport{l.ID(), pulls}, l.Assignment().SharedStore
	if store == "" {
		l.notifyHolders(methodPulls, report)
		return
	}
	for _, server := range l.cluster.otherOwners(store) {
		l.cluster.Transport.Notify(server, methodPulls, wire.MustMarshal(report))
	}
}

// otherOwners returns the other servers that are online and can use a shared store.
func (c *cluster) otherOwners(store string) (servers []string) {
	for _, s := range c.Meta.Servers() {
		if s.Name != c.name && s.Online && slices.Contains(s.SharedStores, store) {
			servers = append(servers, s.Name)
		}
	}
	return servers
}

// keepPulls holds the report about a stream in a shared store, which this server may get.
func (c *cluster) keepPulls(report *pullReport) {
	if len(report.Pulls) == 0 {
		c.sharedPulls.Delete(report.ID)
		return
	}
	c.sharedPulls.Store(report.ID, report)
}

func (c *cluster) receivePulls(from string, text []byte) {
	var report pullReport
	if err := json.Unmarshal(text, &report); err != nil {
		c.js.Log.Warn("Received an invalid list of pull requests", "server", from, "error", err)
		return
	}
	a := c.Meta.Get(report.ID)
	isShared := a != nil && a.SharedStore != ""
	if isShared {
		c.keepPulls(&report)
	}
	l := c.localCopy(report.ID)
	if l == nil {
		return
	}
	if !isShared {
		l.inheritPulls(report.Pulls)
	}
	if l.leader() != nil {
		go l.answerInheritedPulls() // sending may block, which a receiver of notifications must not
	}
}

func (l *localCopy) inheritPulls(pulls consumer.Pulls) {
	l.pulls.mu.Lock()
	defer l.pulls.mu.Unlock()
	l.pulls.inherited = pulls
}

// answerInheritedPulls tells the clients to repeat their requests, if this server leads the stream.
func (l *localCopy) answerInheritedPulls() {
	s := l.leader()
	if s == nil {
		return
	}
	l.pulls.mu.Lock()
	pulls := l.pulls.inherited
	l.pulls.inherited = nil
	l.pulls.mu.Unlock()
	if report, found := l.cluster.sharedPulls.LoadAndDelete(l.ID()); found {
		pulls = report.(*pullReport).Pulls
	}
	var statuses []broker.Outgoing
	for _, inboxes := range pulls {
		for _, inbox := range inboxes {
			statuses = append(statuses, wire.Status([]byte(inbox), wire.StatusLeaderChanged))
		}
	}
	if len(statuses) > 0 {
		s.Send(s.service, statuses)
	}
}
