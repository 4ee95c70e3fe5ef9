package host

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/accountname"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/password"
	"github.com/trellismq/trellis/plugins/host/hostservice"
	"github.com/trellismq/trellis/sdk/auth"
	sdk "github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

var (
	_ sdk.Services         = (*driverHost)(nil)
	_ sdk.PasswordVerifier = (*driverHost)(nil)
)

// Lookup implements sdk.Services.
func (h *driverHost) Lookup(ctx context.Context, bucket, key string) ([]byte, bool, error) {
	if h.services == nil {
		return nil, false, fmt.Errorf("%w: the bucket %.100q is not in grants.kv", sdk.ErrNotGranted, bucket)
	}
	return h.services.Lookup(ctx, bucket, key)
}

// Increment implements sdk.Services.
func (h *driverHost) Increment(ctx context.Context, key string, delta int64, ttl time.Duration) (int64, error) {
	if h.services == nil {
		return 0, fmt.Errorf("%w: grants.counters is not set", sdk.ErrNotGranted)
	}
	return h.services.Increment(ctx, key, delta, ttl)
}

// VerifyPassword implements sdk.PasswordVerifier.
func (*driverHost) VerifyPassword(ctx context.Context, hash, given string) (bool, error) {
	return password.VerifyContext(ctx, hash, given)
}

// close ends the driver's use of the host.
func (h *driverHost) close() {
	h.closed.Store(true)
	if h.services != nil {
		h.services.Close()
	}
}

// countEveryAttempt keeps the attempts of a link with counters from sharing a call or a cached result.
func (p *planner) countEveryAttempt(link *planned, written *option.Settings) {
	if link == nil || link.grants == nil || !link.grants.Counters {
		return
	}
	link.description.CacheKey = nil
	if link.cache > 0 {
		p.report.Errorf(written.PosOf("cache"),
			"the authenticator %q would not count cached logins: remove cache, or the grant counters", link.name)
	}
}

// checkGrantedAccounts reports the accounts in the chain's grants that cannot exist.
func (p *planner) checkGrantedAccounts(o *config.Options) {
	if p.plan.ResolvesAccounts() {
		return
	}
	for _, entry := range o.Auth {
		for _, name := range slices.Sorted(maps.Keys(hostservice.ByAccount(entry.Grants))) {
			defined := o.Account(name) != nil || o.AccountTemplate(name) != nil && accountname.Check(name) == nil
			if !defined && name != config.DefaultAccount && name != systemAccount(o) {
				p.report.Errorf(entry.Written.PosOf("grants"), "the account %q of a grant is not defined", name)
			}
		}
	}
}

// callTracked calls the driver, and also returns the keys that it has read, or nil. A failed look-up fails the
// call, because a driver that ignores the error would take the bucket for empty.
func (g *generation) callTracked(ctx context.Context, method driverCall) result {
	if g.host.services == nil {
		verdict, err := g.callDriver(ctx, method)
		return result{verdict: verdict, err: err}
	}
	ctx, call := hostservice.BeginCall(ctx)
	verdict, err := g.callDriver(ctx, method)
	switch failure := call.Failure(); {
	case errors.Is(failure, sdk.ErrNotGranted):
		err = outage.InvalidVerdict(failure)
	case failure != nil:
		err = failure
	}
	return result{verdict: verdict, err: err, reads: &call.Reads, lookups: call}
}

// maxKeyRepeats bounds the repetitions of a call for new keys. Each key may lead the driver to one in another bucket.
const maxKeyRepeats = 4

// askWithCurrentKeys repeats a call that has not accepted, if it has missed a key that was on its way to this server.
func askWithCurrentKeys(ctx context.Context, ask func() result) result {
	res := ask()
	for range maxKeyRepeats {
		if res.err != nil || res.lookups == nil || res.verdict.Outcome == auth.Accept {
			return res
		}
		hasMissed, err := res.lookups.HasMissedNewKey(ctx)
		if err != nil {
			return result{verdict: auth.Verdict{Account: res.verdict.Account}, err: err, reads: res.reads}
		}
		if !hasMissed {
			return res
		}
		res = ask()
	}
	return res
}

// authenticateTracked asks the chain about a connection, whose identity records the keys that any link has read: one
// that passes an attempt on has decided on it too.
//
// The re-checks of a connection add to the record of its login. A change is thus noticed while a re-check is still
// under way, and for a leaf node, which keeps its first identity.
func (a *Authentication) authenticateTracked(
	ctx context.Context, c *chain, attempt *auth.Attempt,
) (auth.Verdict, error) {
	reads := readsOf(attempt.Before)
	if reads == nil {
		reads = new(hostservice.Reads)
	}
	verdict, err := c.ask(hostservice.WithLogin(ctx, reads), attempt, func(int, result) {})
	if verdict.Identity == nil {
		return verdict, err
	}
	id := *verdict.Identity // which the cache may share
	id.Lookups = reads
	verdict.Identity = &id
	return verdict, err
}

// readsOf returns the keys on which an identity rests, or nil. id may be nil.
func readsOf(id *auth.Identity) *hostservice.Reads {
	if id == nil {
		return nil
	}
	if answer, isAnswer := id.Lookups.(*answerReads); isAnswer {
		return &answer.Reads
	}
	reads, _ := id.Lookups.(*hostservice.Reads)
	return reads
}

// keysChanged drops the cached results that rest on changed keys, and then re-checks such connections.
func (a *Authentication) keysChanged(changes hostservice.Changes) {
	c := a.hold()
	if c == nil {
		return
	}
	defer c.release()
	for _, g := range c.links {
		if g.host.services != nil {
			g.host.cache.drop(func(res result) bool { return changes.Affect(res.reads) })
		}
	}
	a.environment.Recheck(func(id *auth.Identity) bool { return changes.Affect(readsOf(id)) })
}
