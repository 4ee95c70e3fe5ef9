package host

import (
	"context"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/auth"
)

// localUsers returns the sorted names of the users that have a password in the authorization or accounts block. It
// omits the no_auth_user, because any client can connect as that user.
func localUsers(o *config.Options) []string {
	var names []string
	add := func(name, password string) {
		if name != "" && password != "" && name != o.System.NoAuthUser {
			names = append(names, name)
		}
	}
	for _, user := range o.AccountUsers() {
		add(user.Name, user.Password)
	}
	if a := o.Authorization; a != nil {
		add(a.User, a.Password)
	}
	slices.Sort(names)
	return names
}

// isLocal reports whether the link has the password of a user, and needs no plugin to check it.
func (l *linkOptions) isLocal(user string) bool {
	_, found := slices.BinarySearch(l.locals, user)
	return found && l.users.has(user)
}

// fallback returns the later link that may accept a user if the link at index at fails, or nil. A failure does not
// move a live connection to another link.
func (c *chain) fallback(at int, attempt *auth.Attempt) *generation {
	if g := c.links[at]; !g.allowsFallback || g.reviews() {
		return nil
	}
	for _, g := range c.links[at+1:] {
		if g.isLocal(attempt.User) && (attempt.Before == nil || attempt.Before.Driver == g.name) {
			return g
		}
	}
	return nil
}

// authenticateInHalfTime allows the driver half of the remaining time, so that one that hangs leaves time for the
// fallback.
func (g *generation) authenticateInHalfTime(
	ctx context.Context, attempt *auth.Attempt, before *auth.Verdict,
) (auth.Verdict, error) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	return g.authenticate(ctx, attempt, before)
}
