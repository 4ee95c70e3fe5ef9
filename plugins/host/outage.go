package host

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/hostservice"
	"github.com/trellismq/trellis/sdk/auth"
)

// issuerTimeout bounds the call that asks an identity's own link after another one has failed.
const issuerTimeout = 2 * time.Second

// failure returns the error of an attempt on which a link has failed. It is an outage unless there is a reason to
// refuse the attempt.
func (c *chain) failure(ctx context.Context, attempt *auth.Attempt, failed *generation, err error) error {
	if isInvalidVerdict(err) || failed.refusesOnFailure() || !c.mayStillHold(ctx, attempt, failed, err) {
		return err
	}
	return outage.Mark(err)
}

// refusesOnFailure reports whether the link is auth callout or operator mode, whose failures nats-server treats as
// rejections.
func (g *generation) refusesOnFailure() bool {
	return g.grant.subject != "" || g.description.Capabilities&auth.KeepsDocuments != 0
}

// mayStillHold reports false if the link that issued a live connection's identity no longer grants the same. The
// failure of another link must not delay that.
func (c *chain) mayStillHold(ctx context.Context, attempt *auth.Attempt, failed *generation, failure error) bool {
	before := attempt.Before
	if before == nil {
		return true
	}
	i := slices.IndexFunc(c.links, func(g *generation) bool { return g.name == before.Driver })
	switch {
	case i < 0 || !c.links[i].users.has(attempt.User) || !c.links[i].scope.allows(before.Account):
		return false
	case c.links[i] == failed:
		return !endsIdentities(failure)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), issuerTimeout) // the failure may have used up ctx
	defer cancel()
	verdict, err := c.links[i].authenticate(ctx, attempt, new(auth.Verdict))
	if err != nil {
		return !endsIdentities(err)
	}
	id := verdict.Identity
	return id != nil && id.Account == before.Account && reflect.DeepEqual(id.Permissions, before.Permissions)
}

// endsIdentities reports whether a link's error leaves its connections no grace period. A bucket that was deleted has
// taken their keys along.
func endsIdentities(err error) bool {
	return isInvalidVerdict(err) || errors.Is(err, hostservice.ErrNoBucket)
}
