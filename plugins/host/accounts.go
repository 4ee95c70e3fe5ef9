package host

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/panics"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/auth"
)

var _ auth.Accounts = (*Authentication)(nil)

// Resolve implements auth.Accounts. It calls the first authenticator in the chain that resolves accounts. The other
// methods of auth.Accounts call the first one that keeps documents. If there is none, they return
// errors.ErrUnsupported.
func (a *Authentication) Resolve(ctx context.Context, account string) (*auth.Account, error) {
	return callAccounts(a, auth.ResolvesAccounts, func(s auth.Accounts) (*auth.Account, error) {
		return s.Resolve(ctx, account)
	})
}

// ResolvesAccounts reports whether an authenticator of the current chain defines accounts.
func (a *Authentication) ResolvesAccounts() bool { return a.current.Load().resolvesAccounts() }

// KeepsDocuments reports whether an authenticator of the current chain stores the documents of accounts. Internal use:
// only the server needs it.
func (a *Authentication) KeepsDocuments() bool {
	keeps := func(g *generation) bool { return g.description.Capabilities&auth.KeepsDocuments != 0 }
	c := a.current.Load()
	return c != nil && slices.ContainsFunc(c.links, keeps)
}

// WillResolveAccounts is ResolvesAccounts after the commit of a result of [Authentication.Prepare], which may be nil.
func (a *Authentication) WillResolveAccounts(prepared config.Change) bool {
	if c, changes := prepared.(*change); changes {
		return c.next.resolvesAccounts()
	}
	return a.ResolvesAccounts()
}

// ResolvesAccounts reports whether an authenticator defines accounts. A plugin that was inspected, and has no manifest,
// may.
func (p *Plan) ResolvesAccounts() bool {
	return slices.ContainsFunc(p.links, func(l planned) bool { return l.resolvesAccounts() })
}

func (c *chain) resolvesAccounts() bool {
	return c != nil && slices.ContainsFunc(c.links, (*generation).resolvesAccounts)
}

func (l *planned) resolvesAccounts() bool {
	return l.description.Capabilities&auth.ResolvesAccounts != 0
}

// Document implements auth.Accounts; see [Authentication.Resolve].
func (a *Authentication) Document(ctx context.Context, account string) ([]byte, error) {
	return callAccounts(a, auth.KeepsDocuments, func(s auth.Accounts) ([]byte, error) {
		return s.Document(ctx, account)
	})
}

// Save implements auth.Accounts; see [Authentication.Resolve].
func (a *Authentication) Save(
	ctx context.Context, account string, document []byte, by auth.Origin,
) (auth.Saved, error) {
	return changeDocuments(ctx, a, func(s auth.Accounts) (auth.Saved, error) {
		return s.Save(ctx, account, document, by)
	})
}

// List implements auth.Accounts; see [Authentication.Resolve].
func (a *Authentication) List(ctx context.Context) ([]auth.Kept, error) {
	return changeDocuments(ctx, a, func(s auth.Accounts) ([]auth.Kept, error) {
		return s.List(ctx) // it also removes expired documents
	})
}

// Delete implements auth.Accounts; see [Authentication.Resolve].
func (a *Authentication) Delete(ctx context.Context, request []byte) (auth.Deleted, error) {
	return changeDocuments(ctx, a, func(s auth.Accounts) (auth.Deleted, error) {
		return s.Delete(ctx, request)
	})
}

// pauseDocuments makes all other changes of documents wait until resume is called.
func (a *Authentication) pauseDocuments(ctx context.Context) (resume func(), err error) {
	if !a.KeepsDocuments() {
		return func() {}, nil
	}
	if err := wait.Take(ctx, a.documents); err != nil {
		return nil, fmt.Errorf("waiting for a reload or another change of accounts: %w", err)
	}
	return sync.OnceFunc(func() { <-a.documents }), nil
}

// changeDocuments calls the authenticator that keeps documents, once no reload is about to replace it.
func changeDocuments[T any](ctx context.Context, a *Authentication, ask func(auth.Accounts) (T, error)) (T, error) {
	resume, err := a.pauseDocuments(ctx)
	if err != nil {
		return *new(T), err
	}
	defer resume()
	return callAccounts(a, auth.KeepsDocuments, ask)
}

// callAccounts calls the first authenticator that has a capability, and converts a panic to an error.
func callAccounts[T any](
	a *Authentication, capability auth.Capability, ask func(auth.Accounts) (T, error),
) (answer T, err error) {
	c := a.hold()
	if c == nil {
		return answer, ErrNotServing
	}
	defer c.release()
	for _, g := range c.links {
		if g.description.Capabilities&capability == 0 {
			continue
		}
		defer panics.Recover(panics.Slog(g.host.log), &err)
		return ask(g.authenticator)
	}
	return answer, errors.ErrUnsupported
}
