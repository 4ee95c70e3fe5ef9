package interest

import (
	"cmp"
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// OriginSupport says which interest of leaf nodes a route announces with its origin. The rest counts as local.
type OriginSupport uint8

// The levels of support.
const (
	NoOrigins    OriginSupport = iota
	NamedOrigins               // of leaf nodes that have a cluster name
	AllOrigins
)

func (o OriginSupport) separates(origin string) bool {
	return origin != "" && (o == AllOrigins || o == NamedOrigins && origin != peerproto.NoOrigin)
}

// Local counts what the clients, services and leaf nodes of this server subscribe to in one account, including the
// shadows of other accounts' subscriptions. It is safe for concurrent use.
type Local struct {
	tracking sync.Once

	mu         sync.Mutex // guards the fields below
	counts     map[interestKey]int
	leafSubs   weights                        // in leafCounts; nil until the table is tracked
	leafCounts map[interestKey]map[string]int // by origin
	marks      countedMarks
	watchers   []originWatcher
	change     [1]Entry // scratch
}

type originWatcher struct {
	Watcher
	support OriginSupport
}

// Track starts counting. Only its first call runs follow, which must pass on all present and future subscriptions.
func (l *Local) Track(follow func()) {
	l.tracking.Do(func() {
		l.mu.Lock()
		l.leafSubs = make(weights)
		l.leafCounts = make(map[interestKey]map[string]int)
		l.mu.Unlock()
		follow()
	})
}

// Watch passes the current interest to w, and then every change. The table must be tracked.
func (l *Local) Watch(w Watcher, support OriginSupport) {
	l.Snapshot(support, func(all []Entry) {
		w.InterestChanged(all)
		l.watchers = append(l.watchers, originWatcher{w, support})
	})
}

// Unwatch ends the calls of w. With withdraw, the last one withdraws all interest.
func (l *Local) Unwatch(w Watcher, withdraw bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.watchers, func(other originWatcher) bool { return other.Watcher == w })
	if i < 0 {
		return
	}
	if withdraw {
		all := l.listLocked(l.watchers[i].support)
		for j := range all {
			all[j].Count = 0
		}
		w.InterestChanged(all)
	}
	l.watchers = slices.Delete(l.watchers, i, i+1)
}

// Snapshot calls do with the current interest of a watched account. No change overlaps with the call.
func (l *Local) Snapshot(support OriginSupport, do func(all []Entry)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do(l.listLocked(support))
}

func (l *Local) listLocked(support OriginSupport) []Entry {
	all := make([]Entry, 0, len(l.counts))
	for key, n := range l.counts {
		all = append(all, key.entry(n+l.mergedLocked(key, support)))
	}
	for key, origins := range l.leafCounts {
		if n := l.mergedLocked(key, support); n > 0 && l.counts[key] == 0 {
			all = append(all, key.entry(n))
		}
		for origin, n := range origins {
			if support.separates(origin) {
				all = append(all, key.entry(n))
				all[len(all)-1].Origin = origin
			}
		}
	}
	return all
}

// mergedLocked returns the interest of leaf nodes that is announced as local.
func (l *Local) mergedLocked(key interestKey, support OriginSupport) (sum int) {
	if support == AllOrigins {
		return 0
	}
	for origin, n := range l.leafCounts[key] {
		if !support.separates(origin) {
			sum += n
		}
	}
	return sum
}

// Update counts the subscription of a client or service, or stops counting it.
func (l *Local) Update(sub Subscription, removed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	facts := sub.Facts()
	l.setLocked(&facts, !removed)
}

// UpdateScanned is Update for a subscription that a scan has found. That has no effect once Update has seen it.
func (l *Local) UpdateScanned(sub Subscription) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if facts := sub.Facts(); facts.Record.count == notYetCounted {
		l.setLocked(&facts, true)
	}
}

func (l *Local) setLocked(sub *Facts, present bool) {
	was := sub.Record.count == counted
	sub.Record.count = uncounted
	if present {
		sub.Record.count = counted
	}
	switch {
	case present && !was:
		l.addLocked(sub.key(), 1)
	case was && !present:
		l.addLocked(sub.key(), -1)
	}
	delta := l.marks.recount(sub, !present)
	if delta != 0 {
		l.addLocked(sub.markKey(), delta)
	}
}

// UpdateLeaf makes the counts reflect the subscription of a leaf node as it is now.
func (l *Local) UpdateLeaf(sub Subscription, removed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leafSubs == nil {
		return
	}
	facts := sub.Facts()
	delta := l.leafSubs.recount(&facts, removed)
	if delta == 0 {
		return
	}
	key, origin := facts.key(), cmp.Or(facts.LeafCluster, peerproto.NoOrigin)
	origins := l.leafCounts[key]
	if origins == nil {
		origins = make(map[string]int)
		l.leafCounts[key] = origins
	}
	origins[origin] += delta
	if origins[origin] == 0 {
		delete(origins, origin)
	}
	if len(origins) == 0 {
		delete(l.leafCounts, key)
	}
	l.notifyLocked(key, origin, delta)
}

// AddResponses adds permanent interest in the reply subjects of the account's services. Call it once.
func (l *Local) AddResponses(pattern string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.addLocked(interestKey{subject: pattern}, 1)
}

func (l *Local) addLocked(key interestKey, delta int) {
	if l.counts == nil {
		l.counts = make(map[interestKey]int)
	}
	before := l.counts[key]
	l.counts[key] = before + delta
	if before+delta == 0 {
		delete(l.counts, key)
	}
	if key.queue != "" || before == 0 || before+delta == 0 {
		l.notifyLocked(key, "", delta)
	}
}

// notifyLocked reports that the count of one origin has changed by delta.
func (l *Local) notifyLocked(key interestKey, origin string, delta int) {
	if len(l.watchers) == 0 {
		return
	}
	local := l.counts[key]
	for _, w := range l.watchers {
		n, shown := local+l.mergedLocked(key, w.support), ""
		if w.support.separates(origin) {
			n, shown = l.leafCounts[key][origin], origin
		}
		l.change[0] = key.entry(n)
		if l.change[0] != key.entry(n-delta) {
			l.change[0].Origin = shown
			w.InterestChanged(l.change[:])
		}
	}
}
