package session

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/core/delivery"
	"github.com/trellismq/trellis/sdk/auth"
)

const (
	// recheckWorkers is the number of connections that are authenticated again at a time.
	recheckWorkers = 16
	// outageGrace is how long a connection stays while an outage prevents its recheck.
	outageGrace = 2 * time.Minute
	// outagePause is the time between two rounds over such connections.
	outagePause = 2 * time.Second
)

// Recheck authenticates again, in the background, the connections whose identity selects accepts. It closes those
// that fail or now belong to another account, and applies changed permissions to the others. During an outage they
// stay for a grace period, and are checked again.
func (m *Manager) Recheck(selects func(*auth.Identity) bool) {
	m.authChanges.add(selects)
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.mu.closed {
		conns, leafs := m.mu.conns.all(), slices.Collect(maps.Keys(m.mu.leafs))
		// A login that has no grant yet will notice the change itself.
		conns = slices.DeleteFunc(conns, func(c *Conn) bool { return c.login.grant.Load() == nil })
		m.rechecks.Go(func() { m.recheckAll(dueRechecks(conns, leafs, selects)) })
	}
}

// dueRecheck is a client or leaf node connection that is to be authenticated again.
type dueRecheck struct {
	id    uint64
	run   func() error // fails only for an outage
	close func(Reason)
	err   error // of the last run
}

func dueRechecks(conns []*Conn, leafs []Leaf, selects func(*auth.Identity) bool) (due []dueRecheck) {
	for _, c := range conns {
		if g := c.login.grant.Load(); g != nil && selects(g.identity) {
			due = append(due, dueRecheck{id: c.ID(), run: c.login.recheck, close: c.Close})
		}
	}
	for _, l := range leafs {
		due = append(due, dueRecheck{id: l.ID(), run: func() error { return l.Recheck(selects) }, close: l.Disconnect})
	}
	return due
}

// recheckAll repeats the rechecks until each has a verdict. After the grace period it closes the remaining connections
// without an error, so that their clients reconnect.
func (m *Manager) recheckAll(due []dueRecheck) {
	deadline := m.clock.Now().Add(outageGrace)
	due = m.recheckRound(m.ctx, due, deadline)
	if len(due) > 0 {
		m.config.Log.Warnf("Cannot authenticate %d connections again; they stay for up to %v: %v",
			len(due), outageGrace, due[0].err)
	}
	for len(due) > 0 && m.clock.Now().Before(deadline) {
		paused := make(chan struct{})
		var timer clock.Timer
		m.clock.Arm(&timer, outagePause, func(time.Time) { close(paused) })
		select {
		case <-paused:
		case <-m.ctx.Done():
			m.clock.Stop(&timer)
			return
		}
		due = m.recheckRound(m.ctx, due, deadline)
	}
	for _, d := range due {
		d.close(AuthUnavailable)
	}
}

// recheckRound returns the rechecks that have met an outage. Once one has, it starts none after the deadline. It
// drops those that it has not started when ctx ends.
func (m *Manager) recheckRound(ctx context.Context, due []dueRecheck, deadline time.Time) []dueRecheck {
	var workers sync.WaitGroup
	var failure atomic.Pointer[error]
	queue := make(chan *dueRecheck)
	for range min(recheckWorkers, len(due)) {
		workers.Go(func() {
			for d := range queue {
				if ctx.Err() != nil {
					d.err = nil
					continue
				}
				if err := failure.Load(); err != nil && m.clock.Now().After(deadline) {
					d.err = *err
					continue
				}
				d.err = d.run()
				if d.err != nil {
					failure.Store(new(d.err))
				}
			}
		})
	}
	for i := range due {
		queue <- &due[i]
	}
	close(queue)
	workers.Wait()
	return slices.DeleteFunc(due, func(d dueRecheck) bool { return d.err == nil })
}

// recheck repeats the check if the grant was replaced meanwhile, because the replacement may follow older rules. It
// returns the error of an outage.
func (l *login) recheck() error {
	for {
		if superseded, err := l.recheckOnce(); !superseded {
			return err
		}
	}
}

func (l *login) recheckOnce() (superseded bool, err error) {
	c, g := l.conn, l.grant.Load()
	if g == nil || c.IsClosed() {
		return false, nil
	}
	attempt := *g.attempt
	attempt.Before = g.identity
	verdict, err := c.manager.authenticate(&attempt, c.EffectiveLogin())
	switch id := verdict.Identity; {
	case c.manager.ctx.Err() != nil: // shutting down
	case outage.Is(err):
		return false, err
	case err != nil:
		c.Errorf("authentication failed: %v", err)
		l.revoke(g, ErrAuthorization, AuthFailure, verdict)
	case verdict.Outcome != auth.Accept || id == nil:
		l.lockOut(g, verdict)
	case cmp.Or(id.Account, account.Default) != g.account.Name():
		c.withdrawn.Store(true)
		c.Close(ClientClosed)
	default:
		return l.regrant(g, id), nil
	}
	return false, nil
}

// lockOut closes a connection whose credentials are no longer accepted.
func (l *login) lockOut(g *grant, verdict auth.Verdict) {
	logf := l.conn.Noticef
	if verdict.Reason == auth.TermsChanged { // routine, and it may affect every client of an account
		logf = l.conn.Debugf
	}
	LogRefusal(verdict, logf)
	l.conn.withdrawn.Store(verdict.Reason != auth.TermsChanged && verdict.Reason != auth.Expired)
	switch {
	case verdict.Reason == auth.UnknownCredentials && g.hasOwnUser():
		l.conn.Close(ClientClosed)
	case verdict.Reason == auth.TermsChanged:
		l.conn.Close(AuthFailure) // without an error, so that the client reconnects
	case verdict.Reason == auth.Revoked:
		l.revoke(g, ErrUserRevoked, CredentialsRevoked, verdict)
	case verdict.Reason == auth.Expired:
		l.revoke(g, ErrUserExpired, AuthExpired, verdict)
	case verdict.Reason == auth.AccountExpired:
		l.revoke(g, ErrAccountExpired, AuthExpired, verdict)
	default:
		l.revoke(g, ErrAuthorization, closeReason(verdict.Reason), verdict)
	}
}

// revoke evicts a connection that logged in with g, and reports the failure.
func (l *login) revoke(g *grant, err *Error, reason Reason, verdict auth.Verdict) {
	if c := l.conn; !c.evicted.Swap(true) {
		l.reportFailure(g.attempt, verdict, reason)
		c.Send(c.codec.EncodeError(err))
		c.Close(reason)
	}
}

// regrant replaces g with a grant for id in the same account, unless another grant has superseded g.
func (l *login) regrant(g *grant, id *auth.Identity) (superseded bool) {
	return l.regrantAs(g, g.attempt, id)
}

// regrantAs is regrant with other credentials.
func (l *login) regrantAs(g *grant, attempt *auth.Attempt, id *auth.Identity) (superseded bool) {
	c := l.conn
	next, err := c.manager.newGrant(attempt, id, g.account, g)
	if err != nil {
		c.Errorf("permissions of the user: %v", err)
		l.revoke(g, ErrAuthorization, AuthFailure, auth.Verdict{})
		return false
	}
	var revoked, kept []*delivery.Subscription
	c.mu.Lock()
	if superseded = l.grant.Load() != g; !superseded && !c.mu.closed {
		l.setGrantLocked(next)
		if next.permissions != g.permissions {
			revoked, kept = c.subs.reviewLocked(next.permissions)
		}
	}
	c.mu.Unlock()
	for _, sub := range kept {
		sub.Invalidate()
	}
	for _, sub := range revoked {
		c.subs.revoke(sub, id.User)
	}
	return superseded
}
