package host

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/sdk/auth"
)

// chain holds the authenticators of one configuration, its links, in the order in which they are tried. It is immutable
// and reference-counted, and releases its generations when its last reference is released.
type chain struct {
	links []*generation
	refs  atomic.Int64 // the creator counts as one
	nonce bool
	// replaced is closed when the chain stops being the current one.
	replaced chan struct{}
}

func newChain(links []*generation) *chain {
	c := &chain{links: links, replaced: make(chan struct{})}
	c.refs.Store(1)
	c.nonce = slices.ContainsFunc(links, func(g *generation) bool {
		return g.description.Capabilities&auth.NeedsNonce != 0
	})
	return c
}

// hold adds a reference. It reports false if the last one has already been released.
func (c *chain) hold() bool {
	for {
		n := c.refs.Load()
		if n == 0 {
			return false
		}
		if c.refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

func (c *chain) release() {
	if c.refs.Add(-1) > 0 {
		return
	}
	for _, g := range c.links {
		g.Release()
	}
}

// ask calls the links in order until one recognizes the credentials; after that it calls only the links that review
// verdicts. It skips links whose user patterns do not match. If a link fails, the attempt is rejected, unless the link
// has a fallback: then only the fallback can accept. It passes the answer of each link that it calls to answered.
func (c *chain) ask(ctx context.Context, attempt *auth.Attempt, answered func(at int, r result)) (auth.Verdict, error) {
	if len(c.links) == 0 {
		return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{}}, nil
	}
	var verdict auth.Verdict
	var fallback, failed *generation
	var failure error // of the link that has failed
	for at, g := range c.links {
		if !g.users.has(attempt.User) || verdict.Outcome != auth.NotMine && !g.reviews() {
			continue
		}
		ask, next := g.authenticate, c.fallback(at, attempt)
		if next != nil {
			ask = g.authenticateInHalfTime
		}
		answer, err := ask(ctx, attempt, &verdict)
		answered(at, result{verdict: answer, err: err})
		if err != nil {
			fallback, failed = next, g
			failure = fmt.Errorf("authenticator %s: %w", g.name, err)
			if fallback == nil {
				return c.failure(ctx, attempt, g, answer.Account, failure)
			}
		} else if answer.Outcome != auth.NotMine {
			verdict = answer
		}
	}
	if fallback != nil {
		if verdict.Outcome != auth.Accept || verdict.Identity.Driver != fallback.name {
			return c.failure(ctx, attempt, failed, "", failure)
		}
		if attempt.Before == nil { // re-checks follow until the link has recovered
			fallback.host.log.Warn("Local user accepted despite a failed plugin",
				"user", attempt.User, "error", failure)
		}
	}
	if verdict.Outcome != auth.NotMine {
		return verdict, nil
	}
	return unrecognized(), nil
}

func unrecognized() auth.Verdict {
	return auth.Verdict{
		Outcome: auth.Reject, Reason: auth.UnknownCredentials, Detail: "no authenticator recognizes the credentials",
	}
}

// unchanged returns the open link that matches p, or nil.
func (c *chain) unchanged(p *planned) *generation {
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

// inheritNotes adds to ctx the notes of the link that p replaces, if both have the same driver.
func (c *chain) inheritNotes(ctx context.Context, p *planned) context.Context {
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

// needsRecheck reports whether an identity from an earlier chain must be re-authenticated by this one. That of a
// renamed link must get the new name, by which periodic re-checks and announcements select it.
func (c *chain) needsRecheck(id *auth.Identity) bool {
	if _, isAnswer := id.Lookups.(*answerReads); isAnswer { // another link may decide the subject now
		return true
	}
	issuer := c.issuer(id)
	return issuer == nil || issuer.name != id.Driver || issuer.rechecksAtReload()
}
