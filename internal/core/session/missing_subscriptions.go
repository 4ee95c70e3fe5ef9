package session

import (
	"slices"
	"sync"

	"github.com/trellismq/trellis/internal/core/decision"
)

// maxMissing is the number of denied subscriptions that are remembered for a connection.
const maxMissing = 16

// MissingSubscription is a subscription that permissions have denied or removed, and that an open connection has not
// got since. Clients do not ask again until they reconnect.
type MissingSubscription struct {
	Account, User  string
	Conn           uint64
	Name           string // of the connection
	Subject, Queue string
	// Conns is the number of the user's connections that lack a subscription.
	Conns int
}

// missingLog holds the connections that lack subscriptions, so that doctor need not visit the others.
type missingLog struct {
	mu     sync.Mutex // guards the fields below; taken before Conn.mu
	byConn map[*Conn]missingKeys
}

// missingKeys are the subscriptions that one connection lacks, oldest first.
type missingKeys struct {
	keys []decision.Key
	// overflow is the first that keys had no room for, or nil. It stands for all such, so it lasts with the connection.
	overflow *decision.Key
}

// add records that a connection lacks a subscription.
func (l *missingLog) add(c *Conn, k decision.Key) {
	if c.isSupervised() {
		return
	}
	k = clonedKey(k)
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.IsClosed() { // it may have been forgotten already
		return
	}
	missing := l.byConn[c]
	switch {
	case slices.Contains(missing.keys, k):
	case len(missing.keys) < maxMissing:
		missing.keys = append(missing.keys, k)
	case missing.overflow == nil:
		missing.overflow = &k
	}
	if l.byConn == nil {
		l.byConn = make(map[*Conn]missingKeys)
	}
	l.byConn[c] = missing
	c.subs.anyMissing.Store(true)
}

// remove records that a connection has got a subscription.
func (l *missingLog) remove(c *Conn, k decision.Key) {
	if !c.subs.anyMissing.Load() {
		return
	}
	k = shortenedKey(k)
	l.mu.Lock()
	defer l.mu.Unlock()
	missing := l.byConn[c]
	missing.keys = slices.DeleteFunc(missing.keys, func(other decision.Key) bool { return other == k })
	if len(missing.keys) == 0 && missing.overflow == nil {
		l.forgetLocked(c)
		return
	}
	l.byConn[c] = missing
}

// forget drops a connection that has closed, or that logs in again.
func (l *missingLog) forget(c *Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forgetLocked(c)
}

func (l *missingLog) forgetLocked(c *Conn) {
	delete(l.byConn, c)
	c.subs.anyMissing.Store(false)
}

// MissingSubscriptions returns one for each user, in no order: the first that its oldest such connection lacks.
func (m *Manager) MissingSubscriptions() (all []MissingSubscription) {
	type userKey struct{ account, user string }
	index := make(map[userKey]int) // into all
	m.missing.mu.Lock()
	defer m.missing.mu.Unlock()
	for c, missing := range m.missing.byConn {
		d := c.describe()
		i, listed := index[userKey{d.account, d.user}]
		if !listed {
			i = len(all)
			index[userKey{d.account, d.user}] = i
			all = append(all, MissingSubscription{Account: d.account, User: d.user})
		}
		s := &all[i]
		s.Conns++
		if !listed || c.ID() < s.Conn {
			k := missing.first()
			s.Conn, s.Name = c.ID(), d.name
			s.Subject, s.Queue = k.Subject, k.Queue
		}
	}
	return all
}

func (m missingKeys) first() decision.Key {
	if len(m.keys) == 0 {
		return *m.overflow
	}
	return m.keys[0]
}
