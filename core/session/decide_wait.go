package session

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/session/decision"
	"github.com/trellismq/trellis/core/session/lease"
)

// OutagePolicy says what becomes of an operation whose question meets an outage.
type OutagePolicy uint8

// The policies.
const (
	WaitForGrace    OutagePolicy = iota // it waits for the backend, at most for the grace period
	RefuseOperation                     // it fails with ErrUndecided, and the connection goes on
	CloseConnection
)

// ErrUndecided means that no authorizer could answer. Its text ends the error of such an operation.
var ErrUndecided = errors.New("authorization is unavailable")

const (
	// hangUpInterval is how often a connection that waits for a decision checks that its client is still there.
	hangUpInterval = time.Second
	// After a failure that has taken slowFailure, RefuseOperation asks nothing for stallPause. Otherwise each queued
	// operation would wait for a timeout of its own, ahead of those that need no decision.
	slowFailure, stallPause = 200 * time.Millisecond, 2 * time.Second
)

// awaitQuestion returns when a question has finished, or the connection has closed. It cancels the question's batch if
// that is no longer needed.
func (c *Conn) awaitQuestion(d *decisions, q *question) {
	for !c.manager.clock.Await(hangUpInterval, q.done, (*sender)(c).Done()) {
		d.asked.mu.Lock()
		if q.batch != nil {
			c.cancelIfUselessLocked(d, q.batch)
		}
		d.asked.mu.Unlock()
		if c.IsClosed() {
			return
		}
	}
}

// retryUntilAnswered repeats a failed question at the pace of its backend. At the end of the grace period it closes the
// connection without an error, so that the client reconnects and subscribes again.
func (c *Conn) retryUntilAnswered(failed *lease.Check, d *decisions, k decision.Key) {
	leases := c.manager.leases
	answered, markAnswered := context.WithCancel(context.Background())
	defer markAnswered()
	h := c.holder(c.login.current().identity)
	h.ID = leases.NewID()
	h.Subject = c.leaseSubject(k)
	h.Renew = func(check *lease.Check) error {
		isRefused, err := c.askAndRemember(check, d, k, decision.Question{})
		if isRefused {
			d.Deny(k, decision.Denied, c.manager.clock.Now())
		}
		if err == nil {
			markAnswered()
		}
		return err
	}
	leases.Begin(h, failed)
	defer leases.End(h.ID)
	for answered.Err() == nil && !c.IsClosed() {
		due, stop := c.manager.clock.After(hangUpInterval)
		select {
		case <-answered.Done():
		case <-(*sender)(c).Done():
		case <-due:
			c.closeIfAbandoned()
		}
		stop()
	}
}

// leaseSubject returns the lease.Holder.Subject of an operation.
func (c *Conn) leaseSubject(k decision.Key) string { return c.Account().Name() + " " + k.Subject }

// closeIfAbandoned keeps clients that give up and retry from using up the server's connections.
func (c *Conn) closeIfAbandoned() {
	if c.hasLeft() {
		c.Close(ClientClosed)
	}
}

// DecisionWait describes a connection that waits for an authorizer.
type DecisionWait struct {
	decision.Key
	Account  string
	Duration time.Duration
}

// decisionWaits holds the operations that wait for an authorizer. It is safe for concurrent use.
type decisionWaits struct{ byConn sync.Map } // *Conn to *decisionWait

type decisionWait struct {
	key   decision.Key
	since time.Time
}

// begin records a wait until end is called. Of the concurrent waits of a module's connection, it records the first.
func (all *decisionWaits) begin(c *Conn, k decision.Key) (end func()) {
	w := &decisionWait{k, c.manager.clock.Now()}
	all.byConn.LoadOrStore(c, w)
	return func() { all.byConn.CompareAndDelete(c, w) }
}

// decisionWait returns the operation that waits for an authorizer. Its subject is empty if there is none.
func (c *Conn) decisionWait() DecisionWait {
	found, waits := c.manager.waits.byConn.Load(c)
	if !waits {
		return DecisionWait{}
	}
	w := found.(*decisionWait)
	return DecisionWait{Key: w.key, Account: c.Account().Name(), Duration: c.manager.clock.Now().Sub(w.since)}
}

// DecisionWaits returns the connections that wait for an authorizer, in no order.
func (m *Manager) DecisionWaits() (all []DecisionWait) {
	for c := range m.waits.byConn.Range {
		if w := c.(*Conn).decisionWait(); w.Subject != "" {
			all = append(all, w)
		}
	}
	return all
}
