package host

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/internal/core/lease"
	"github.com/trellismq/trellis/internal/hostservice"
	"github.com/trellismq/trellis/sdk/auth"
)

// issuerTimeout bounds the call that asks an identity's own link after another one has failed.
const issuerTimeout = 2 * time.Second

// failure returns the result of an attempt on which a link has failed. The error is an outage unless there is a reason
// to refuse the attempt. account is notified of a refusal. Rights that a live connection's own link has changed apply
// all the same.
func (c *chain) failure(
	ctx context.Context, attempt *auth.Attempt, failed *generation, account string, err error,
) (auth.Verdict, error) {
	refusal := auth.Verdict{Outcome: auth.Reject, Account: account}
	if !failed.isOutage(attempt, err) {
		return refusal, err
	}
	before := attempt.Before
	if before == nil {
		return refusal, outage.Mark(err)
	}
	switch id := c.issuedIdentity(ctx, attempt, failed, err); {
	case id == nil:
		return refusal, err
	case sameRights(id, before):
		return refusal, outage.Mark(err)
	case slices.ContainsFunc(c.links, (*generation).reviews): // new rights must not bypass a review
		return refusal, err
	default:
		return auth.Verdict{Outcome: auth.Accept, Identity: id}, nil
	}
}

func sameRights(a, b *auth.Identity) bool {
	return accountOrDefault(a.Account) == accountOrDefault(b.Account) && reflect.DeepEqual(a.Permissions, b.Permissions)
}

// isOutage reports whether err, which may be nil, says only that the link could not answer.
func (g *generation) isOutage(attempt *auth.Attempt, err error) bool {
	inOwnQueue := errors.Is(err, lease.ErrQueued) || errors.Is(err, wait.ErrQueueTimeout)
	if inOwnQueue && attempt.Before != nil {
		return true
	}
	return err != nil && !outage.IsInvalidVerdict(err) && !g.refusesOnFailure()
}

// refusesOnFailure reports whether the link is auth callout or operator mode, whose failures nats-server treats as
// rejections.
func (g *generation) refusesOnFailure() bool {
	return g.grant.subject != "" || g.description.Capabilities&auth.KeepsDocuments != 0
}

// issuedIdentity returns what the link that accepted a live connection grants it now, or nil. The failure of another
// link must not delay that. If the issuer cannot answer, the identity stays.
func (c *chain) issuedIdentity(
	ctx context.Context, attempt *auth.Attempt, failed *generation, failure error,
) *auth.Identity {
	before := attempt.Before
	i := slices.IndexFunc(c.links, func(g *generation) bool { return g.name == before.Driver })
	if i < 0 || !c.links[i].users.has(attempt.User) || !c.links[i].scope.allows(before.Account) {
		return nil
	}
	if issuer := c.links[i]; issuer != failed {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), issuerTimeout) // the failure may have used it up
		defer cancel()
		verdict, err := issuer.authenticate(ctx, attempt, new(auth.Verdict))
		if err == nil {
			return verdict.Identity
		}
		failure = err
	}
	if endsIdentities(failure) {
		return nil
	}
	return before
}

// endsIdentities reports whether a link's error leaves its connections no grace period. A bucket that was deleted has
// taken their keys along.
func endsIdentities(err error) bool {
	return outage.IsInvalidVerdict(err) || errors.Is(err, hostservice.ErrNoBucket)
}
