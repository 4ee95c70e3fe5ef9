package host

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/session/lease"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/host/hostservice"
	"github.com/trellismq/trellis/sdk/auth"
)

// issuerTimeout bounds the call that asks an identity's own link after another one has failed.
const issuerTimeout = 2 * time.Second

// failure returns the result of an attempt on which a link has failed. The error is an outage unless there is a reason
// to refuse the attempt. account is notified of a refusal. What a live connection's own link says applies all the same.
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
	own := c.issuerVerdict(ctx, attempt, failed, err)
	id := own.Identity
	isReviewed := slices.ContainsFunc(c.links, (*generation).reviews) // new rights must not bypass a review
	isUnchanged := id != nil && sameRights(id, before)
	switch {
	case isUnchanged && (isReviewed || id.Expires.Equal(before.Expires)):
		return refusal, outage.Mark(err)
	case isUnchanged: // the new expiry applies, but the grace period goes on
		return own, outage.Mark(err)
	case id != nil && !isReviewed:
		return own, nil
	case lease.SkipQueue(ctx): // the user may have moved to the link that has not been asked
		return c.ask(ctx, attempt, func(int, result) {})
	case own.Outcome == auth.NotMine:
		return unrecognized(), nil
	}
	return refusal, err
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
	isRefused := g.refusesOnFailure() && attempt.Type != auth.Module // nats-server has no such clients
	return err != nil && !outage.IsInvalidVerdict(err) && !isRefused
}

// refusesOnFailure reports whether the link is auth callout or operator mode, whose failures nats-server treats as
// rejections.
func (g *generation) refusesOnFailure() bool {
	return g.grant.subject != "" || g.description.Capabilities&auth.KeepsDocuments != 0
}

// issuerVerdict returns what the link that accepted a live connection says of it now. The failure of another link must
// not delay that. If the issuer cannot answer, the identity stays.
func (c *chain) issuerVerdict(
	ctx context.Context, attempt *auth.Attempt, failed *generation, failure error,
) auth.Verdict {
	before := attempt.Before
	issuer := c.issuer(before)
	if issuer == nil || !issuer.users.has(attempt.User) || !issuer.scope.allows(before.Account) {
		return auth.Verdict{Outcome: auth.NotMine}
	}
	if issuer != failed {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), issuerTimeout) // the failure may have used it up
		defer cancel()
		verdict, err := issuer.authenticate(ctx, attempt, new(auth.Verdict))
		if err == nil {
			return verdict
		}
		failure = err
	}
	if endsIdentities(failure) || issuer.editedUsers.outdates(attempt) {
		return auth.Verdict{Outcome: auth.Reject}
	}
	return auth.Verdict{Outcome: auth.Accept, Identity: before}
}

// endsIdentities reports whether a link's error leaves its connections no grace period. A bucket that was deleted has
// taken their keys along.
func endsIdentities(err error) bool {
	return outage.IsInvalidVerdict(err) || errors.Is(err, hostservice.ErrNoBucket)
}
