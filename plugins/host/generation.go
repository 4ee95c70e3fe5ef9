package host

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/session/decision"
	"github.com/trellismq/trellis/core/session/lease"
	"github.com/trellismq/trellis/core/tenure"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/host/hostservice"
	"github.com/trellismq/trellis/sdk/auth"
)

// generation is one driver opened with one set of settings. Only its health changes. Chains and calls in progress
// hold references to it, and it is closed when the last one is released.
type generation struct {
	planned
	*tenure.Tenure
	number        uint64
	environment   *Environment
	host          *driverHost
	stats         *linkStats
	notes         *sync.Map // owned by the driver; passed on to its next generation
	authenticator auth.Authenticator
	stopTicks     func()
	probes        *probes
	slots         chan struct{} // one element per call in progress; nil without max_calls
	formerNames   formerNames
	editedUsers   editedUsers
	health        linkHealth
	warnedOfTopic atomic.Bool

	authorizer     auth.Authorizer // nil unless the link authorizes
	questions      *decision.Queue // nil unless the link authorizes
	questionHealth questionHealth
}

// openGeneration opens a driver. The caller owns one reference to the result.
func openGeneration(
	ctx context.Context, p planned, e *Environment, number uint64, l *linkStats,
) (g *generation, err error) {
	g = &generation{
		planned: p, number: number, environment: e, host: newDriverHost(e, &p), stats: l, notes: auth.Notes(ctx),
	}
	defer func() {
		if r := recover(); r != nil {
			err = tenure.Caught(r)
		}
		if err != nil {
			g.host.close()
			err = fmt.Errorf("authenticator %s: %w", p.name, err)
			if !p.pos.IsZero() {
				err = fmt.Errorf("%s: %w", p.pos, err)
			}
		}
	}()
	g.authenticator, err = p.driver.Open(auth.WithNotes(ctx, g.notes), p.settings, g.host)
	if err == nil && g.authenticator == nil {
		err = errors.New("the driver's Open returned nil")
	}
	if err == nil && p.authorizes() {
		err = g.openAuthorizer(ctx)
	}
	if err == nil {
		g.stopTicks = g.startTicks()
		g.probes = g.startProbes()
		g.Tenure = tenure.Begin(g.host.log, g.close)
	}
	return g, err
}

func (g *generation) close(ctx context.Context) error {
	defer g.host.close()
	g.stopTicks()
	g.probes.stop()
	return g.authenticator.Close(ctx)
}

// authenticate gets the driver's verdict on an attempt, possibly from the cache. It waits until ctx ends or the link's
// timeout expires. The driver may keep running after that: its result is discarded, and it stays open until it returns.
// A re-check that has to wait for its turn gets lease.ErrQueued.
func (g *generation) authenticate(
	ctx context.Context, attempt *auth.Attempt, before *auth.Verdict,
) (auth.Verdict, error) {
	began := time.Now()
	var res result
	backend := lease.Backend{Name: g.name, Grace: g.grace, MaxCalls: int(g.maxCalls)}
	err := lease.Call(ctx, backend, func() lease.Result {
		res = g.callOnce(ctx, g.visibleAttempt(attempt, before))
		return lease.Result{
			Err: res.err, Outage: g.isOutage(attempt, res.err) && !endsIdentities(res.err),
			Accepted: res.verdict.Outcome == auth.Accept && !res.cached,
		}
	})
	if err != nil {
		return auth.Verdict{}, err
	}
	g.stats.record(began, &res.verdict, res.err)
	g.health.record(attempt, g.withPluginState(res), g.environment.Now)
	g.probes.follow(res.err)
	return res.verdict, res.err
}

// callOnce gets a result from the cache or the driver, within the link's timeout.
func (g *generation) callOnce(ctx context.Context, visible *auth.Attempt) result {
	if g.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, g.timeout)
		defer cancel()
	}
	ctx = wait.LimitQueueing(ctx)
	res := g.host.cache.get(ctx, visible, visible.Recheck, g.startCall)
	hostservice.AddToLogin(ctx, res.reads)
	return res
}

// visibleAttempt returns the part of an attempt that the driver may see. before is the verdict of the earlier links.
func (g *generation) visibleAttempt(attempt *auth.Attempt, before *auth.Verdict) *auth.Attempt {
	visible := attempt.Only(g.description.Reads...)
	visible.Recheck = attempt.Recheck || attempt.Before != nil
	visible.Judged = nil
	if g.reviews() {
		visible.Judged = before
	}
	if visible.Before != nil && visible.Before.Driver != g.name {
		visible.Before = nil
	}
	return visible
}

// reviews reports whether the driver is called even if an earlier link has decided.
func (g *generation) reviews() bool { return g.description.Capabilities&auth.Reviews != 0 }

// followsReloads reports whether a reload re-checks the link's connections, or drops cached results.
func (g *generation) followsReloads() bool {
	return g.rechecksAtReload() || g.cache > 0 || g.authorizes()
}

// checkVerdict validates a driver's verdict, and stamps its identity with the generation's number and name.
func (g *generation) checkVerdict(verdict auth.Verdict) (auth.Verdict, error) {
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
		return auth.Verdict{}, fmt.Errorf("accepted %q into account %q, which %s",
			id.User, accountOrDefault(id.Account), g.scope.refusal(id.Account))
	}
	if err := id.Permissions.Validate(); err != nil {
		return auth.Verdict{}, fmt.Errorf("permissions of %q: %w", id.User, err)
	}
	if !id.Expires.IsZero() && !id.Expires.After(g.environment.Now()) {
		return auth.Verdict{
			Outcome: auth.Reject, Reason: auth.Expired, Detail: fmt.Sprintf("%q expired at %v", id.Key, id.Expires),
		}, nil
	}
	g.warnOfTopics(&id)
	id.Permissions = withDeniedFilters(id.Permissions)
	id.KeepsDefaults = !slices.Contains(followNATS, g.description.Name)
	id.Generation = g.number
	id.Driver = g.name
	verdict.Identity = &id
	return verdict, nil
}
