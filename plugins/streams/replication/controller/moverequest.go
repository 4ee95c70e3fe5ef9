package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// This file takes a copy out of a store on the request of this server's operator.

// ErrBlocked means that a move has waited too long for something other than its own copying.
var ErrBlocked = errors.New("it cannot move now")

// Why a requested move waits.
var (
	errNotRunning  = errors.New("its copy does not run")
	errChanging    = errors.New("its servers are changing")
	errUnconfirmed = errors.New("this server has no contact with the cluster's leader")
	errNotSpared   = errors.New("its other replicas are not all online")
	errNotCurrent  = errors.New("its replica is catching up")
	errStillLeads  = errors.New("no other replica has taken the leadership")
	errNoTurn      = errors.New("no replica has its turn, because another one is offline or behind")
)

// moveRequest is a call of MoveOut in progress.
type moveRequest struct {
	from, to string
	ended    bool                            // used only by the reconciling goroutine
	progress atomic.Pointer[requestProgress] // of the last round, until the caller takes it
}

// requestProgress is what a round has done for a request.
type requestProgress struct {
	ended bool
	err   error // why it has failed or waits; nil while it works, and after it has succeeded
}

func (r *moveRequest) works()            { r.progress.Store(new(requestProgress)) }
func (r *moveRequest) waits(cause error) { r.progress.Store(&requestProgress{err: cause}) }

func (r *moveRequest) end(err error) {
	r.ended = true
	r.progress.Store(&requestProgress{ended: true, err: err})
}

// MoveOut returns when the copy has left a store for another one, and its old data is deleted. It fails with
// [ErrBlocked] if the move waits for longer than maxWait. Calls must not overlap, and the caller must not move the
// replicas of one stream on several servers at once.
func (c *Copy) MoveOut(ctx context.Context, from, to string, maxWait time.Duration) error {
	request := &moveRequest{from: from, to: to}
	c.move.request.Store(request)
	defer func() {
		c.move.request.Store(nil)
		c.Wake()
	}()
	pause := wait.Backoff{First: 2 * time.Millisecond, Limit: 200 * time.Millisecond}
	for worked := time.Now(); c.controller.Copy(c.id) == c; {
		failure := c.Reconcile(ctx)
		progress := request.progress.Swap(nil)
		if progress == nil {
			progress = &requestProgress{err: cmp.Or(failure, errNotRunning)}
		}
		switch {
		case progress.ended:
			return progress.err
		case progress.err == nil:
			worked = time.Now()
		case time.Since(worked) > maxWait:
			return fmt.Errorf("%w: %w", ErrBlocked, progress.err)
		}
		if !wait.Sleep(ctx, pause.Next()) || c.controller.ctx.Err() != nil {
			return cmp.Or(ctx.Err(), c.controller.ctx.Err())
		}
	}
	return nil // the stream was deleted, or has left this server
}

// movesAlone reports whether a request needs a move that the assignment does not know of. Otherwise it notes the
// request's progress.
func (c *Copy) movesAlone(ctx context.Context, a *meta.Assignment, request *moveRequest) bool {
	r, moving := c.Replica(), a.StoreMove
	left := c.hasLeft(request.from)
	switch {
	case a.Store == request.from:
		request.waits(c.redirectAssignment(ctx, a, request.to))
	case left && r != nil && !r.Group().Status().Current: // the next server must not begin yet
		request.waits(errNotCurrent)
	case left:
		request.end(nil)
	case moving != nil && a.Change != nil:
		request.waits(errChanging)
	case moving != nil && moving.Failure != "":
		request.waits(fmt.Errorf("%s has failed and will retry: %s", moving.Turn, moving.Failure))
	case moving != nil && moving.Turn != "":
		request.works()
	case moving != nil, r != nil && a.Store != "" && c.controller.options.Incarnation(a.Store) != 0:
		request.waits(errNoTurn) // it moves to the store that it names
	default:
		return true
	}
	return false
}

// hasLeft reports whether a store has nothing of the copy, and gets nothing.
func (c *Copy) hasLeft(store string) bool {
	if c.Replica() != nil {
		return c.replicaStore != store && c.move.attempt == nil
	}
	status := c.Stream().MoveStatus()
	return c.Stream().Settings().Store != store && status.Destination != store && !status.Running
}

// redirectAssignment asks the catalog to change the store that a stream names. It returns nil if that has been done.
func (c *Copy) redirectAssignment(ctx context.Context, a *meta.Assignment, store string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return c.controller.options.Moves.RedirectStore(ctx, a, store)
}

// advanceRequest is advanceMove for a move that the assignment does not know of.
func (c *Copy) advanceRequest(ctx context.Context, a *meta.Assignment, request *moveRequest) (again bool) {
	attempt := c.move.attempt
	want := MoveOrder{Paused: a.Change != nil || c.controller.Trust() != Confirmed, Pending: true, Turn: true}
	have := c.moveState(request.to, attempt != nil && attempt.request != request)
	have.Resting = false
	request.works()
	switch NextMove(want, have) {
	case Stay:
		request.waits(whyStay(a, want, have))
	case Redirect:
		c.steerRequested(ctx, request)
	case StartCopy:
		c.beginAttempt(request.to, request)
	case HandOver:
		request.waits(errStillLeads)
		c.handOver(ctx)
	case Switch:
		c.switchStores(ctx)
		return true
	case CleanUp:
		c.endMove(ctx)
		return true
	case Fail:
		c.endMove(ctx)
		request.end(attempt.err)
	case Request, Report: // movesAlone ends the request in the next round
	}
	return false
}

// steerRequested moves a plain stream, and cancels that after a failure.
func (c *Copy) steerRequested(ctx context.Context, request *moveRequest) {
	plain := c.Stream()
	if err := Steer(ctx, plain, request.to); err != nil {
		_ = plain.MoveTo(ctx, plain.Settings().Store) // the first error says more
		request.end(err)
	}
}

// whyStay returns what a move waits for, or nil if it is copying.
func whyStay(a *meta.Assignment, want MoveOrder, have MoveState) error {
	switch {
	case a.Change != nil:
		return errChanging
	case want.Paused:
		return errUnconfirmed
	case have.Phase == Copying:
		return nil
	case have.Phase == Copied:
		return errNotSpared
	}
	return errNotCurrent
}
