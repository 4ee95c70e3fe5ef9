package lease

import (
	"cmp"
	"container/list"
	"time"

	"github.com/trellismq/trellis/core/clock"
)

const (
	defaultGrace = 2 * time.Minute
	// minBackendFailures and minLeaseFailures are the failures in a row, of a backend and for one lease, without which
	// the grace period does not end. Fewer happen by chance at a rate limit.
	minBackendFailures, minLeaseFailures = 3, 8
)

// Backend describes an entry of the authenticator chain.
type Backend struct {
	Name string
	// Grace is how long leases outlast its failure; 0 means two minutes.
	Grace time.Duration
	// MaxCalls is its limit of concurrent calls, or 0. Renewals leave half of them to logins.
	MaxCalls int
	// Authorizes is set if its leases are decisions on subjects, and not logins.
	Authorizes bool
	// IsSuspect is set for a call about a subject or user for which the backend has lately failed or been slow. Such
	// calls have a queue and a pace of their own.
	IsSuspect bool
}

// key returns the name of the queue and the pace for a call.
func (b Backend) key() string {
	if b.IsSuspect {
		return b.Name + ", suspects"
	}
	return b.Name
}

// backend holds the queue and the pace of a Backend.
type backend struct {
	Backend
	pace
	load  load
	timer clock.Timer

	due      []*lease // issued by this backend, and yet to go through the chain
	checking int      // those that are going through it

	// The queue has two lanes, which take turns: leases that always fail must neither starve nor block the others.
	untried, failed list.List // of *lease, by notBefore
	lastLane        *list.List
	calls           int // of renewals, in progress or reserved

	pausedUsers    map[string]userPause
	throttledUsers int // added to pausedUsers since it last answered a renewal

	renewed time.Time // when it last answered a renewal
	warned  time.Time
}

func (b *backend) grace() time.Duration { return cmp.Or(b.Grace, defaultGrace) }

// share returns the number of concurrent calls that renewals may make.
func (b *backend) share() int {
	if b.MaxCalls == 0 {
		return maxRenewals
	}
	return min(max(b.MaxCalls/2, 1), maxRenewals)
}

// room returns the number of renewals that may be in progress.
func (b *backend) room() int { return min(b.share(), b.load.limit) }

// isDown reports whether the backend has answered nobody for the grace period.
func (b *backend) isDown(now time.Time) bool {
	return b.failures >= minBackendFailures && now.Sub(b.failingSince) >= b.grace()
}

// probe gives an untried lease a turn right after a failure. A rate limiter would refuse that call too, so an answer
// shows that the backend fails only for some users.
func (b *backend) probe(now time.Time) {
	if b.interval <= recoveryInterval || b.untried.Len() == 0 {
		return
	}
	b.probed = now
	b.started = now.Add(-b.interval)
	b.lastLane = &b.failed
}

func (b *backend) enqueue(l *lease, lane *list.List, notBefore time.Time) {
	l.dequeue()
	l.queue = b
	l.lane = lane
	l.notBefore = notBefore
	for e := lane.Back(); e != nil; e = e.Prev() {
		if !e.Value.(*lease).notBefore.After(notBefore) {
			l.place = lane.InsertAfter(l, e)
			return
		}
	}
	l.place = lane.PushFront(l)
}

// postpone moves the leases that have the subject or the user of a failed one behind all others, and holds them back
// until a time. So suspects take turns, and one that has recovered does not wait for each member of a hanging room.
func (b *backend) postpone(failed *lease, until time.Time) {
	var related []*lease
	for _, lane := range []*list.List{&b.untried, &b.failed} {
		for e := lane.Front(); e != nil; e = e.Next() {
			l := e.Value.(*lease)
			if l.postponement(failed) != unrelated && l.notBefore.Before(until) {
				related = append(related, l)
			}
		}
	}
	for _, l := range related {
		cause := l.postponement(failed)
		b.enqueue(l, &b.failed, until)
		l.postponedFor = cause
	}
}

// next returns the lease that has the next turn, or nil.
func (b *backend) next(now time.Time) *lease {
	untried, failed := first(&b.untried), first(&b.failed)
	if failed != nil && b.lastLane == &b.untried && !now.Before(failed.notBefore) {
		return failed
	}
	return cmp.Or(untried, failed)
}

func first(lane *list.List) *lease {
	if lane.Len() == 0 {
		return nil
	}
	return lane.Front().Value.(*lease)
}
