package host

import (
	"context"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/auth"
)

// localUsers are the sorted names of the users whose passwords stand in the authorization and accounts blocks.
// The no_auth_user is none of them: anybody can be that.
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
func (l *link) isLocal(user string) bool {
	_, found := slices.BinarySearch(l.locals, user)
	return found && l.users.has(user)
}

// rescuer returns the later link that may let a user in although the one at a place fails, or nil.
func (c *chain) rescuer(at int, user string) *generation {
	if g := c.links[at]; !g.yields || g.reviews() {
		return nil
	}
	for _, g := range c.links[at+1:] {
		if g.isLocal(user) {
			return g
		}
	}
	return nil
}

// askBriefly asks with half of the time that is left, so that a driver that hangs leaves some to the next.
func (g *generation) askBriefly(ctx context.Context, attempt *auth.Attempt, before *auth.Verdict) (auth.Verdict, error) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	return g.ask(ctx, attempt, before)
}
