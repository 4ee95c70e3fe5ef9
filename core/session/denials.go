package session

import (
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/account/jsrights"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/session/decision"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/sdk/auth"
)

const (
	// DenialMemory is for how long a user's denials are remembered after the last one.
	DenialMemory = 5 * time.Minute
	// maxDeniedUsers is the number of users whose denials are remembered. Those of others are only counted.
	maxDeniedUsers = 1000
	// maxDeniedSubject is the length in bytes to which a remembered subject is cut.
	maxDeniedSubject = 256
)

// Denials counts the publishes and subscriptions that permissions have denied, and describes the latest.
type Denials struct {
	Count   int64
	Action  auth.Action
	Subject string
	Time    time.Time
}

// UserDenials are the recent denials of one action, on all connections of one user.
type UserDenials struct {
	Denials
	Account, User string
	// Conn and Name are the ID and the name of the connection with the latest denial. Open is set while that lasts.
	Conn uint64
	Name string
	Open bool

	latest      decision.Key
	permissions *account.Permissions // that have denied it
}

// isAllowedNow reports whether the connection of the latest denial has since been given the permission.
func (d *UserDenials) isAllowedNow(c *Conn) bool {
	return c.Permissions() != d.permissions && ListedState(c.Permissions(), d.latest) == decision.Allowed
}

type deniedUser struct {
	account, user string
	action        auth.Action
}

// denialLog holds the denials of a server, so that doctor need not visit each connection.
type denialLog struct {
	mu     sync.Mutex // guards the fields below
	total  int64
	byUser map[deniedUser]UserDenials
}

// DenyPublish logs and counts a message that the connection may not publish. Any goroutine may call it.
func (c *Conn) DenyPublish(subject []byte) {
	c.Errorf("Publish Violation - Subject %q%s", subject, c.login.current().adviceFor(subject))
	c.countDenial(publishKey(subject))
}

// adviceFor returns the end of the log's line about a denied publish. It names the right that would allow it, if any.
func (g *grant) adviceFor(name []byte) string {
	isFromJWT := g.identity.Issuer != "" || g.identity.Delegated // which has no rights
	p := g.permissions
	if p == nil || isFromJWT || p.PublishDenied(name) || hasRightTo(p, string(name)) {
		return ""
	}
	needed := jsrights.Needed(string(name), g.account.Domain())
	if needed == "" {
		return ""
	}
	return "; it needs " + needed
}

// denySubscription counts a subscription that the connection may not have, and remembers that it lacks it.
func (c *Conn) denySubscription(sub *delivery.Subscription) {
	c.countDenial(keyOf(sub))
	c.manager.missing.add(c, sub)
}

func shortenedKey(k decision.Key) decision.Key {
	k.Subject = k.Subject[:min(len(k.Subject), maxDeniedSubject)]
	k.Queue = k.Queue[:min(len(k.Queue), maxDeniedSubject)]
	return k
}

// clonedKey returns a shortened key that may be kept.
func clonedKey(k decision.Key) decision.Key {
	k = shortenedKey(k)
	k.Subject = strings.Clone(k.Subject)
	k.Queue = strings.Clone(k.Queue)
	return k
}

func (c *Conn) countDenial(k decision.Key) {
	k = clonedKey(k)
	latest := Denials{Count: 1, Action: k.Action, Subject: k.Subject, Time: c.manager.clock.Now()}
	d := c.describe()
	log := &c.manager.denials
	log.mu.Lock()
	defer log.mu.Unlock()
	own := latest
	if before := c.denials.Load(); before != nil {
		own.Count += before.Count
	}
	c.denials.Store(&own)
	log.total++
	if c.isSupervised() {
		return
	}
	log.rememberLocked(UserDenials{
		Denials: latest, Account: d.account, User: d.user, Conn: c.ID(), Name: d.name,
		latest: k, permissions: c.Permissions(),
	})
}

// isSupervised reports whether a person sees each denial at once. The console also tries what a user may not do.
func (c *Conn) isSupervised() bool { return c.describe().name == reserved.ConsoleName }

func (l *denialLog) rememberLocked(d UserDenials) {
	user := deniedUser{d.Account, d.User, d.Action}
	before, known := l.byUser[user]
	switch {
	case l.byUser == nil:
		l.byUser = make(map[deniedUser]UserDenials)
	case known && d.Time.Sub(before.Time) < DenialMemory:
		d.Count += before.Count
	case !known && len(l.byUser) >= maxDeniedUsers: // RecentDenials makes room
		return
	}
	l.byUser[user] = d
}

// forgetAllowed drops the denials that a closed connection had been given the permission for.
func (l *denialLog) forgetAllowed(c *Conn) {
	if c.denials.Load() == nil {
		return
	}
	described := c.describe()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, action := range []auth.Action{auth.Publish, auth.Subscribe} {
		user := deniedUser{described.account, described.user, action}
		if d, known := l.byUser[user]; known && d.Conn == c.ID() && d.isAllowedNow(c) {
			delete(l.byUser, user)
		}
	}
}

// Denied returns the number of publishes and subscriptions of clients that were denied since the start.
func (m *Manager) Denied() int64 {
	m.denials.mu.Lock()
	defer m.denials.mu.Unlock()
	return m.denials.total
}

// RecentDenials returns the users with a denial within [DenialMemory], in no order. It leaves out a user whose
// connection has since been given the permission. For the subscriptions of open connections, see
// [Manager.MissingSubscriptions] instead.
func (m *Manager) RecentDenials() (all []UserDenials) {
	for _, d := range m.denials.unexpired(m.clock.Now()) {
		c := m.Conn(d.Conn)
		d.Open = c != nil
		if d.Open && (d.Action == auth.Subscribe || d.isAllowedNow(c)) {
			continue
		}
		all = append(all, d)
	}
	return all
}

func (l *denialLog) unexpired(now time.Time) map[deniedUser]UserDenials {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.byUser, func(_ deniedUser, d UserDenials) bool { return now.Sub(d.Time) >= DenialMemory })
	return maps.Clone(l.byUser)
}
