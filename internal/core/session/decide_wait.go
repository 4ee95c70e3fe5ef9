package session

import (
	"context"
	"errors"
	"time"

	"github.com/trellismq/trellis/internal/core/decision"
	"github.com/trellismq/trellis/internal/core/lease"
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
	// hangUpInterval is how often a connection that waits out an outage checks that its client is still there.
	hangUpInterval = time.Second
	// After a failure that has taken slowFailure, RefuseOperation asks nothing for stallPause. Otherwise each queued
	// operation would wait for a timeout of its own, ahead of those that need no decision.
	slowFailure, stallPause = 200 * time.Millisecond, 2 * time.Second
)

// retryUntilAnswered repeats a failed question at the pace of its backend. At the end of the grace period it closes the
// connection without an error, so that the client reconnects and subscribes again.
func (c *Conn) retryUntilAnswered(failed *lease.Check, k decision.Key) {
	leases := c.manager.leases
	answered, markAnswered := context.WithCancel(context.Background())
	defer markAnswered()
	h := c.holder(c.login.current().identity)
	h.ID = leases.NewID()
	h.Renew = func(check *lease.Check) error {
		err := c.askAndRemember(check, k)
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

// closeIfAbandoned keeps clients that give up and retry from using up the server's connections.
func (c *Conn) closeIfAbandoned() {
	if c.hasLeft() {
		c.Close(ClientClosed)
	}
}
