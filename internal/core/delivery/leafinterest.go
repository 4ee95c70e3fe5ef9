package delivery

import (
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/sublist"
	"github.com/trellismq/trellis/internal/core/peerproto"
)

// interestClass says where a subscription is, which decides the leaf nodes that learn of it.
type interestClass uint8

const (
	classLocal      interestClass = iota // a client or service of this server
	classServer                          // behind a route or gateway
	classOwnLeaf                         // behind a connection on which this server is the hub
	classRemoteLeaf                      // behind another server's leaf node connection, or behind this server's hub
	numClasses
)

// leafInterest counts all interest in one account for its leaf node connections, which share the counts and keep no
// state of their own. It costs nothing until it is first watched.
type leafInterest struct {
	tracking sync.Once
	active   atomic.Bool

	mu       sync.Mutex
	counted  map[*Subscription]int // the weight that each one has in the counts
	totals   map[interestKey][numClasses]int
	held     map[heldKey]int // the part of totals that must not return to its holder
	implied  []string        // subjects that are wanted without a subscription, sorted
	watchers []*leafWatcher
	change   [1]Interest // scratch
}

// heldKey identifies the interest of one leaf node cluster, or of one connection without a cluster name.
type heldKey struct {
	interestKey
	class  interestClass
	holder string
}

// LeafAnnouncer sends interest on a leaf node connection.
type LeafAnnouncer interface {
	InterestWatcher
	Flusher
	// AfterRoundTrip has the goroutine that reads the connection call done once the other side has processed the
	// interest so far. It must not block.
	AfterRoundTrip(done func())
}

type leafWatcher struct {
	LeafAnnouncer
	holder string
	sees   [numClasses]bool
	source *Source // of its connection
}

func holderOf(t *Target) string {
	if cluster := t.peer.Leaf.Cluster; cluster != "" {
		return cluster
	}
	return " " + strconv.FormatUint(t.id, 10) // no cluster name has a space
}

// WatchForLeaf passes to w the interest that the source's leaf node connection is to learn of, and then every change.
func (s *Source) WatchForLeaf(w LeafAnnouncer) (cancel func()) {
	link := s.leaf
	a, l := link.Account, &link.Account.leafs
	l.tracking.Do(a.trackForLeafs)
	watcher := &leafWatcher{w, holderOf(s.peer), [numClasses]bool{
		classLocal: true, classServer: !link.Spoke,
		classOwnLeaf: !link.Isolated, classRemoteLeaf: !link.Spoke && !link.Isolated,
	}, s}
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []Interest
	for key, totals := range l.totals {
		if n := l.visibleLocked(watcher, key, &totals); n > 0 {
			all = append(all, key.interest(n))
		}
	}
	w.InterestChanged(all)
	watcher.joinEntryGroup(l.implied)
	l.watchers = append(l.watchers, watcher)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.watchers = slices.DeleteFunc(l.watchers, func(other *leafWatcher) bool { return other == watcher })
	}
}

func (a *Account) trackForLeafs() {
	l := &a.leafs
	l.counted = make(map[*Subscription]int)
	l.totals, l.held = make(map[interestKey][numClasses]int), make(map[heldKey]int)
	l.active.Store(true)
	a.interest.Observe(func(c sublist.Change[*Subscription]) { l.update(c.Entry, c.Removed) })
	for _, sub := range allSubscriptions(a.interest) {
		l.update(sub, false)
	}
	a.refreshImplied()
}

// update makes the counts reflect a subscription as it is now. Repeating it changes nothing.
func (l *leafInterest) update(sub *Subscription, removed bool) {
	if sub.localOnly || !l.active.Load() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if delta := recount(l.counted, sub, removed); delta != 0 {
		class, holder := sub.class()
		l.addLocked(heldKey{interestKey{sub.subject, sub.queue}, class, holder}, delta)
	}
}

// recount records the current weight of a subscription, and returns how much it has changed.
func recount(counted map[*Subscription]int, sub *Subscription, removed bool) (delta int) {
	before := counted[sub]
	if removed || sub.closed.Load() {
		delete(counted, sub)
		return -before
	}
	counted[sub] = max(int(sub.peerWeight.Load()), 1)
	return counted[sub] - before
}

// class returns where the subscription is, and its holder if it has one. A shadow is in another account than its
// connection, so it has none.
func (s *Subscription) class() (class interestClass, holder string) {
	link := s.target.leafLink()
	if link != nil && s.shadowOf == nil {
		holder = holderOf(s.target)
	}
	switch {
	case link != nil && link.Spoke:
		return classRemoteLeaf, holder
	case link != nil:
		return classOwnLeaf, holder
	case s.leaf:
		return classRemoteLeaf, s.cluster
	case s.target.peer != nil:
		return classServer, ""
	}
	return classLocal, ""
}

func (l *leafInterest) addLocked(at heldKey, delta int) {
	key := at.interestKey
	totals := l.totals[key]
	if totals[at.class] += delta; totals == [numClasses]int{} {
		delete(l.totals, key)
	} else {
		l.totals[key] = totals
	}
	if at.holder != "" {
		if l.held[at] += delta; l.held[at] == 0 {
			delete(l.held, at)
		}
	}
	if local := totals[classLocal]; key.queue == "" && local > 0 && (at.class != classLocal || local > delta) {
		return // every watcher knows of it
	}
	for _, w := range l.watchers {
		if !w.sees[at.class] || w.holder == at.holder {
			continue
		}
		n := l.visibleLocked(w, key, &totals)
		if l.change[0] = key.interest(n); l.change[0] != key.interest(n-delta) {
			w.InterestChanged(l.change[:])
		}
	}
}

func (l *leafInterest) visibleLocked(w *leafWatcher, key interestKey, totals *[numClasses]int) (n int) {
	for class, total := range totals {
		if !w.sees[class] || total == 0 {
			continue
		}
		if n += total; interestClass(class) >= classOwnLeaf {
			n -= l.held[heldKey{key, interestClass(class), w.holder}]
		}
	}
	return n
}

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

// updateLeaf makes the counts reflect the subscription of a leaf node as it is now.
func (l *LocalInterest) updateLeaf(sub *Subscription, removed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leafSubs == nil { // not tracked yet
		return
	}
	delta := recount(l.leafSubs, sub, removed)
	if delta == 0 {
		return
	}
	key, origin := interestKey{sub.subject, sub.queue}, sub.cluster
	if origin == "" {
		origin = peerproto.NoOrigin
	}
	origins := l.leafCounts[key]
	if origins == nil {
		origins = make(map[string]int)
		l.leafCounts[key] = origins
	}
	if origins[origin] += delta; origins[origin] == 0 {
		if delete(origins, origin); len(origins) == 0 {
			delete(l.leafCounts, key)
		}
	}
	l.notifyLocked(key, origin, delta)
}
