package interest

import (
	"slices"
	"sync"
	"sync/atomic"
)

// Class says where a subscription is, which decides the leaf nodes that learn of it.
type Class uint8

// The classes.
const (
	ClassLocal      Class = iota // a client or service of this server
	ClassServer                  // behind a route or gateway
	ClassOwnLeaf                 // behind a connection on which this server is the hub
	ClassRemoteLeaf              // behind another server's leaf node connection, or behind this server's hub
	numClasses
)

// Leafs counts all interest in one account for its leaf node connections, which share the counts and keep no state of
// their own. It is safe for concurrent use.
type Leafs struct {
	tracking sync.Once
	tracked  atomic.Bool

	mu       sync.Mutex // guards the fields below
	counted  weights
	totals   map[interestKey][numClasses]int
	held     map[heldKey]int // the part of totals that must not return to its holder
	implied  []string        // subjects that are wanted without a subscription, sorted
	entry    []string        // those of them that need an entry server
	watchers []*leafWatcher
	change   [1]Entry // scratch
}

// heldKey identifies the interest of one leaf node cluster, or of one connection without a cluster name.
type heldKey struct {
	interestKey
	class  Class
	holder string
}

// Link describes a leaf node connection.
type Link struct {
	// Holder identifies the cluster of the other side, or the connection if that has no cluster name.
	Holder     string
	Spoke      bool   // the other side is the hub
	Isolated   bool   // it does not learn the interest of other leaf nodes
	EntryGroup string // the queue group in which the hub chooses an entry server, or ""
}

// LeafWatcher is a leaf node connection. Only one with an entry group learns of the subjects in that.
type LeafWatcher interface {
	Watcher
	// EntrySubjectsKnown precedes the first announcement of the entry group.
	EntrySubjectsKnown(subjects []string)
	// EntrySubjectsChanged follows each later one.
	EntrySubjectsChanged(subjects []string)
}

type leafWatcher struct {
	LeafWatcher
	holder, entryGroup string
	sees               [numClasses]bool
}

// Track starts counting. Only its first call runs follow, which must pass on all present and future subscriptions.
func (l *Leafs) Track(follow func()) {
	l.tracking.Do(func() {
		l.counted = make(weights)
		l.totals = make(map[interestKey][numClasses]int)
		l.held = make(map[heldKey]int)
		l.tracked.Store(true)
		follow()
	})
}

// Tracked reports whether Track has been called.
func (l *Leafs) Tracked() bool { return l.tracked.Load() }

// Watch passes to w the interest that a connection is to learn of, and then every change. The table must be tracked.
func (l *Leafs) Watch(w LeafWatcher, link Link) (cancel func()) {
	watcher := &leafWatcher{w, link.Holder, link.EntryGroup, [numClasses]bool{
		ClassLocal: true, ClassServer: !link.Spoke,
		ClassOwnLeaf: !link.Isolated, ClassRemoteLeaf: !link.Spoke && !link.Isolated,
	}}
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []Entry
	for key, totals := range l.totals {
		if n := l.visibleLocked(watcher, key, &totals); n > 0 {
			all = append(all, key.entry(n))
		}
	}
	w.InterestChanged(all)
	watcher.joinEntryGroup(l.entry)
	l.watchers = append(l.watchers, watcher)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.watchers = slices.DeleteFunc(l.watchers, func(other *leafWatcher) bool { return other == watcher })
	}
}

// EachWatcher calls do with every watcher, under the table's lock.
func (l *Leafs) EachWatcher(do func(LeafWatcher)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range l.watchers {
		do(w.LeafWatcher)
	}
}

// Update makes the counts reflect a subscription as it is now.
func (l *Leafs) Update(sub Subscription, removed bool) {
	if !l.Tracked() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	facts := sub.Facts()
	delta := l.counted.recount(&facts, removed)
	if delta != 0 {
		class, holder := sub.Place()
		l.addLocked(heldKey{facts.key(), class, holder}, delta)
	}
}

func (l *Leafs) addLocked(at heldKey, delta int) {
	key := at.interestKey
	totals := l.totals[key]
	totals[at.class] += delta
	if totals == [numClasses]int{} {
		delete(l.totals, key)
	} else {
		l.totals[key] = totals
	}
	if at.holder != "" {
		l.held[at] += delta
		if l.held[at] == 0 {
			delete(l.held, at)
		}
	}
	if local := totals[ClassLocal]; key.queue == "" && local > 0 && (at.class != ClassLocal || local > delta) {
		return // every watcher knows of it
	}
	for _, w := range l.watchers {
		if !w.sees[at.class] || w.holder == at.holder {
			continue
		}
		n := l.visibleLocked(w, key, &totals)
		l.change[0] = key.entry(n)
		if l.change[0] != key.entry(n-delta) {
			w.InterestChanged(l.change[:])
		}
	}
}

func (l *Leafs) visibleLocked(w *leafWatcher, key interestKey, totals *[numClasses]int) (n int) {
	for class, total := range totals {
		if !w.sees[class] || total == 0 {
			continue
		}
		n += total
		if Class(class) >= ClassOwnLeaf {
			n -= l.held[heldKey{key, Class(class), w.holder}]
		}
	}
	return n
}
