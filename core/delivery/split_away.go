package delivery

import (
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/subject"
)

// A part without a receiver is no failure, unless a stream should have stored it. The stream directory lists only the
// streams of this server's cluster. Of those across a leaf node connection, a server knows only their interest, which
// ends with the connection. So an account remembers the interest behind which a stream has answered for a part. While
// that connection is down, a request with a part for that interest has no responders.

const (
	// maxLeafStreams bounds the records of one account. A further one replaces the oldest.
	maxLeafStreams = 256
	// interestDelay is how long a stream may take to announce its interest on a connection that has returned.
	interestDelay = 10 * time.Second
)

// leafStreams holds the interest of leaf node connections that has led parts to a stream. It is safe for concurrent
// use.
type leafStreams struct {
	mu      sync.Mutex
	records []*leafStream // oldest first
}

type leafStream struct {
	transform, pattern string
	link               *Target
	returnedAt         time.Time // when another connection was first seen in place of link; zero until then
}

// note records that a stream behind a connection has answered for the parts that a transform has sent to some patterns.
func (ls *leafStreams) note(transform string, patterns []string, link *Target) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, pattern := range patterns {
		isSame := func(r *leafStream) bool { return r.transform == transform && r.pattern == pattern }
		if i := slices.IndexFunc(ls.records, isSame); i >= 0 {
			ls.records[i].link = link
			ls.records[i].returnedAt = time.Time{}
			continue
		}
		if len(ls.records) == maxLeafStreams {
			ls.records = slices.Delete(ls.records, 0, 1)
		}
		ls.records = append(ls.records, &leafStream{transform: transform, pattern: pattern, link: link})
	}
}

// lacksLeafStream reports whether a transform's parts for an entry have gone to a stream whose connection is down.
func (a *Account) lacksLeafStream(transform string, e *matchEntry) (lacks bool) {
	ls := &a.leafStreams
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.records = slices.DeleteFunc(ls.records, func(r *leafStream) bool {
		if r.transform != transform || !r.link.Closed() || !subject.Matches(r.pattern, e.subject) {
			return false
		}
		now := a.dispatcher.Clock().Now()
		switch {
		case slices.ContainsFunc(e.plain, r.mayBeReplacedBy):
			return true // the outcome of this part makes a new record, if one is needed
		case !a.hasLeafLike(r.link.peer):
			r.returnedAt = time.Time{}
		case r.returnedAt.IsZero():
			r.returnedAt = now
		case now.Sub(r.returnedAt) > interestDelay:
			return true // the stream has not returned with its connection, so it was deleted
		}
		lacks = true
		return false
	})
	return lacks
}

// mayBeReplacedBy reports whether a destination may lead to the stream, or to one that has taken its subject. A leaf
// node may have reconnected to another server of this cluster.
func (r *leafStream) mayBeReplacedBy(d destination) bool {
	if d.sub.target.leafLink() != nil {
		return d.sub.target.peer.isLeafLike(r.link.peer)
	}
	return d.sub.leaf || d.sub.streamMark.Load()
}

// isLeafLike reports whether two leaf node connections lead to the same server or cluster.
func (p *Peer) isLeafLike(other *Peer) bool {
	return p.Name == other.Name || p.Leaf.Cluster != "" && p.Leaf.Cluster == other.Leaf.Cluster
}

// hasLeafLike reports whether the account has a leaf node connection to the server or the cluster of a former one.
func (a *Account) hasLeafLike(former *Peer) (found bool) {
	a.eachLeaf(func(w *leafWatcher) { found = found || w.source.from.peer.peer.isLeafLike(former) })
	return found
}

// missesStream reports whether a transform's part for an entry should reach a stream behind a service import or a leaf
// node connection, and cannot.
func (mt *matcher) missesStream(e *matchEntry, transform string) bool {
	if e.scope != nil && e.leaderless && e.hold == nil {
		return true
	}
	if e.account(mt.from).lacksLeafStream(transform, e) {
		return true
	}
	for i := range e.services {
		imported := mt.mapped(&e.services[i], e.services[i].entry)
		if imported != &droppedEntry && mt.missesStream(imported, transform) {
			return true
		}
	}
	return false
}
