package host

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/tenure"
	"github.com/trellismq/trellis/sdk/auth"
)

// generation is one driver opened with one set of settings. It is immutable. It
// is held by the chains it is part of and by the calls into it, and closed when
// the last of them lets go.
type generation struct {
	planned
	*tenure.Tenure
	number        uint64
	environment   *Environment
	seat          *seat
	ledger        *ledger
	notes         *sync.Map // the driver's own
	authenticator auth.Authenticator
	endTicks      func()
}

// openGeneration opens a driver; the caller holds it.
func openGeneration(ctx context.Context, p planned, e *Environment, number uint64, l *ledger) (g *generation, err error) {
	g = &generation{
		planned: p, number: number, environment: e, seat: newSeat(e, &p), ledger: l, notes: auth.Notes(ctx),
	}
	defer func() {
		if r := recover(); r != nil {
			err = tenure.Caught(r)
		}
		if err != nil {
			g.seat.closed.Store(true)
			err = fmt.Errorf("authenticator %s: %w", p.name, err)
			if !p.pos.IsZero() {
				err = fmt.Errorf("%s: %w", p.pos, err)
			}
		}
	}()
	g.authenticator, err = p.driver.Open(auth.WithNotes(ctx, g.notes), p.settings, g.seat)
	if err == nil && g.authenticator == nil {
		err = errors.New("opened nothing")
	}
	if err == nil {
		g.endTicks = g.beginTicks()
		g.Tenure = tenure.Begin(g.seat.log, g.close)
	}
	return g, err
}

func (g *generation) close(ctx context.Context) error {
	defer g.seat.closed.Store(true)
	g.endTicks()
	return g.authenticator.Close(ctx)
}

// ask hands an attempt to the driver and waits for the answer as long as ctx and
// the link's timeout allow. The driver may go on after that; its answer is lost,
// and it stays open until it has returned. An equal attempt may have the answer already.
func (g *generation) ask(ctx context.Context, attempt *auth.Attempt, before *auth.Verdict) (verdict auth.Verdict, err error) {
	began := time.Now()
	defer func() { g.ledger.note(began, &verdict, err) }()
	if g.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, g.timeout)
		defer cancel()
	}
	given := g.seat.cache.ask(ctx, g.shown(attempt, before), attempt.Before != nil, g.call)
	return given.verdict, given.err
}

// shown is what the driver gets to see of an attempt that those before it answered
// like this.
func (g *generation) shown(attempt *auth.Attempt, before *auth.Verdict) *auth.Attempt {
	shown := attempt.Only(g.description.Reads...)
	shown.Judged = nil
	if g.reviews() {
		shown.Judged = before
	}
	if shown.Before != nil && shown.Before.Driver != g.name {
		shown.Before = nil
	}
	return shown
}

// reviews reports whether the driver is asked whatever others have answered.
func (g *generation) reviews() bool { return g.description.Capabilities&auth.Reviews != 0 }

// checked is the verdict if the driver may give it, with the identity marked as
// the generation's.
func (g *generation) checked(verdict auth.Verdict) (auth.Verdict, error) {
	switch {
	case verdict.Outcome == auth.NotMine, verdict.Outcome == auth.Reject:
		verdict.Identity = nil
		return verdict, nil
	case verdict.Outcome != auth.Accept:
		return auth.Verdict{}, fmt.Errorf("unknown outcome %d", verdict.Outcome)
	case verdict.Identity == nil:
		return auth.Verdict{}, errors.New("accepted without an identity")
	}
	id := *verdict.Identity
	if !g.scope.allows(id.Account) {
		return auth.Verdict{}, fmt.Errorf("accepted %q into account %q, which is not among its accounts", id.User, bound(id.Account))
	}
	if err := id.Permissions.Validate(); err != nil {
		return auth.Verdict{}, fmt.Errorf("permissions of %q: %w", id.User, err)
	}
	if !id.Expires.IsZero() && !id.Expires.After(g.environment.Now()) {
		return auth.Verdict{Outcome: auth.Reject, Reason: auth.Expired, Detail: fmt.Sprintf("%q expired at %v", id.Key, id.Expires)}, nil
	}
	id.Generation = g.number
	id.Driver = g.name
	verdict.Identity = &id
	return verdict, nil
}
