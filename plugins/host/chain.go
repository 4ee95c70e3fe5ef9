package host

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/sdk/auth"
)

// chain is the authenticators of one configuration in the order they are tried.
// It is immutable and holds its generations until it is not held itself.
type chain struct {
	links   []*generation
	holders atomic.Int64 // the creator counts as one
	nonce   bool
}

func newChain(links []*generation) *chain {
	c := &chain{links: links}
	c.holders.Store(1)
	c.nonce = slices.ContainsFunc(links, func(g *generation) bool { return g.description.Capabilities&auth.NeedsNonce != 0 })
	return c
}

// hold reports false when nobody holds the chain any more: it is too late then.
func (c *chain) hold() bool {
	for {
		n := c.holders.Load()
		if n == 0 {
			return false
		}
		if c.holders.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

func (c *chain) release() {
	if c.holders.Add(-1) > 0 {
		return
	}
	for _, g := range c.links {
		g.Release()
	}
}

// authenticate asks one link after the other until one knows the attempt, and those
// that review in any case. Links that are not asked about the user are left out. One that fails
// ends the attempt, unless it has a rescuer: then that alone can accept.
func (c *chain) authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	if len(c.links) == 0 {
		return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{}}, nil
	}
	var verdict auth.Verdict
	var rescuer *generation
	var failure error // that the rescuer makes up for
	for at, g := range c.links {
		if !g.users.has(attempt.User) || verdict.Outcome != auth.NotMine && !g.reviews() {
			continue
		}
		ask, next := g.ask, c.rescuer(at, attempt.User)
		if next != nil {
			ask = g.askBriefly
		}
		answer, err := ask(ctx, attempt, &verdict)
		if err != nil {
			rescuer = next
			failure = fmt.Errorf("authenticator %s: %w", g.name, err)
			if rescuer == nil {
				return auth.Verdict{Outcome: auth.Reject, Account: answer.Account}, failure
			}
		} else if answer.Outcome != auth.NotMine {
			verdict = answer
		}
	}
	if rescuer != nil {
		if verdict.Outcome != auth.Accept || verdict.Identity.Driver != rescuer.name {
			return auth.Verdict{Outcome: auth.Reject}, failure
		}
		rescuer.seat.log.Warn("Local user accepted despite a failed plugin", "user", attempt.User, "error", failure)
	}
	if verdict.Outcome != auth.NotMine {
		return verdict, nil
	}
	return auth.Verdict{Outcome: auth.Reject, Reason: auth.UnknownCredentials, Detail: "no authenticator recognizes the credentials"}, nil
}

// serving returns the link that can go on serving what is planned, or nil.
func (c *chain) serving(p *planned) *generation {
	if c == nil {
		return nil
	}
	for _, g := range c.links {
		if g.same(p) {
			return g
		}
	}
	return nil
}

// bequeath adds to ctx the notes of the link whose place the planned one takes, if it has the same driver.
func (c *chain) bequeath(ctx context.Context, p *planned) context.Context {
	if c == nil {
		return ctx
	}
	for _, g := range c.links {
		if g.name == p.name && g.description.Name == p.description.Name {
			return auth.WithNotes(ctx, g.notes)
		}
	}
	return ctx
}

// revoked reports whether an identity that an earlier chain issued has to be
// judged again by this one.
func (c *chain) revoked(id *auth.Identity) bool {
	for _, g := range c.links {
		if g.name == id.Driver {
			return g.description.Capabilities&auth.Reevaluates != 0
		}
	}
	return true
}
