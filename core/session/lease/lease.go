package lease

import (
	"container/list"
	"time"
)

// Holder is a live connection with a login, or one decision on a subject of such a connection.
type Holder struct {
	ID uint64
	// Issuer names the backend that has accepted it.
	Issuer string
	// User is the same for all connections of one user in one account.
	User string
	// Subject is that of a decision, qualified by its account. It is empty for a login.
	Subject string
	// Renew authenticates it again with the check in the context, and applies the verdict. It fails only for an outage.
	Renew func(*Check) error
	// Expire closes it at the end of the grace period.
	Expire func()
}

// lease is a login that awaits a verdict.
type lease struct {
	Holder
	isDue  bool
	latest *Check // of the renewal in progress whose result counts, or nil

	// Its place in a queue, which it keeps if it becomes due again. queue is nil without one.
	queue     *backend
	lane      *list.List
	place     *list.Element
	notBefore time.Time
	// postponedFor is what it shares with the failed leases that have sent it to that place.
	postponedFor relation

	// unconfirmed is the start of its grace period. It is zero while the chain accepts it without the failed backend.
	unconfirmed time.Time

	streak // of its own calls
}

// relation is what two leases have in common.
type relation uint8

const (
	unrelated relation = iota
	sameSubject
	sameUser
)

// postponement returns the relation for which the failure of another lease postpones l. Between two turns it is always
// the same one. Otherwise a bad subject and a bad user could each send l behind the other for ever.
func (l *lease) postponement(failed *lease) relation {
	switch {
	case l.Subject == failed.Subject && l.postponedFor != sameUser:
		return sameSubject
	case l.User == failed.User && l.postponedFor != sameSubject:
		return sameUser
	}
	return unrelated
}

// streak counts failures in a row.
type streak struct {
	failures                  int
	firstFailure, lastFailure time.Time
}

func (l *lease) dequeue() {
	if l.queue != nil {
		l.lane.Remove(l.place)
		l.queue = nil
		l.postponedFor = unrelated
	}
}

// failsAlone reports whether the lease keeps failing while b renews others. That is no sign of overload.
func (l *lease) failsAlone(b *backend) bool { return l.failures >= 2 && b.renewed.After(l.lastFailure) }

func (s *streak) noteFailure(now time.Time) {
	if s.failures == 0 {
		s.firstFailure = now
	}
	s.failures++
	s.lastFailure = now
}

func (s streak) outlasts(grace time.Duration, now time.Time) bool {
	return s.failures >= minLeaseFailures && now.Sub(s.firstFailure) >= grace
}

// hasExpired reports whether the grace period of a lease in a queue is over.
func (l *lease) hasExpired(now time.Time) bool {
	grace := l.queue.grace()
	if l.unconfirmed.IsZero() || now.Sub(l.unconfirmed) < grace {
		return false
	}
	keepsFailing := l.outlasts(grace, now) || l.queue.pausedUsers[l.User].outlasts(grace, now)
	return keepsFailing || l.queue.isDown(now)
}
