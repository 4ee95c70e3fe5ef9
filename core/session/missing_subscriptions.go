package session

import (
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/session/decision"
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
	keys []missingKey
	// overflow is the first that keys had no room for, or nil. It stands for all such, so it lasts with the connection.
	overflow *decision.Key
}

// missingKey is a subscription that a connection lacks, with the ID of the client's latest attempt.
type missingKey struct {
	key decision.Key
	id  string
}

func shortenedID(id []byte) string { return string(id[:min(len(id), maxDeniedSubject)]) }

// add records that a connection lacks a subscription.
func (l *missingLog) add(c *Conn, sub *delivery.Subscription) {
	if c.isSupervised() {
		return
	}
	k, id := clonedKey(keyOf(sub)), shortenedID(sub.Key())
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.IsClosed() { // it may have been forgotten already
		return
	}
	missing := l.byConn[c]
	switch i := slices.IndexFunc(missing.keys, func(m missingKey) bool { return m.key == k }); {
	case i >= 0:
		missing.keys[i].id = id
	case len(missing.keys) < maxMissing:
		missing.keys = append(missing.keys, missingKey{k, id})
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
	l.removeFunc(c, func(m missingKey) bool { return m.key == k })
}

// ForgetDenied records that the client has unsubscribed from id, so that it no longer lacks that subscription if
// permissions have denied or removed it. Unsubscribe does not do that, because MQTT also calls it to undo a denied
// filter.
func (c *Conn) ForgetDenied(id []byte) {
	if !c.subs.anyMissing.Load() {
		return
	}
	short := shortenedID(id)
	c.manager.missing.removeFunc(c, func(m missingKey) bool { return m.id == short })
}

func (l *missingLog) removeFunc(c *Conn, matches func(missingKey) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	missing := l.byConn[c]
	missing.keys = slices.DeleteFunc(missing.keys, matches)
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
	return m.keys[0].key
}
