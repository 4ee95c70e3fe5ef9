package transforms

import (
	"slices"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/config"
)

const (
	// maxPreloadedAccounts is the largest number of accounts in which granted buckets are copied before their first
	// look-up, unless the transform names its accounts.
	maxPreloadedAccounts = 16
	// loadingTimeout limits a call that may wait for the first load of a bucket.
	loadingTimeout = time.Minute
)

// accountResolver is an optional part of [Drivers].
type accountResolver interface {
	// ResolvesAccounts reports whether an authenticator of the configuration that is being planned defines accounts.
	ResolvesAccounts() bool
}

// preloadedAccounts returns the accounts that a transform covers by default, or nil if they are too many or unknown.
func preloadedAccounts(o *config.Options, drivers Drivers, system string) []string {
	resolver, canTell := drivers.(accountResolver)
	resolves := hasOperator(o) || canTell && resolver.ResolvesAccounts()
	if resolves || len(o.AccountTemplates) > 0 || len(o.Accounts) > maxPreloadedAccounts {
		return nil
	}
	names := []string{account.Default}
	for _, a := range o.Accounts {
		if a.Name != system {
			names = append(names, a.Name)
		}
	}
	return names
}

func hasOperator(o *config.Options) bool { return len(o.Operator.JWTs)+len(o.Operator.TrustedKeys) > 0 }

// preload starts to copy the granted buckets, and reports whether a look-up may have to wait for a first load. Such a
// call must not run inline, because the goroutine that it would block may serve the route that brings the bucket. Once
// all copies are loaded, the pipeline is installed again.
func (g *generation) preload(p *planned, plan *Plan) (mayWait bool) {
	if g.Grants == nil || len(g.Grants.KV) == 0 {
		return false
	}
	isPattern := func(name string) bool { return slices.Contains(plan.accounts.patterns, name) }
	accounts := slices.DeleteFunc(slices.Clone(p.Accounts), isPattern)
	hasPattern := len(accounts) < len(p.Accounts)
	if len(p.Accounts) == 0 {
		accounts = plan.preloaded
	}
	loading := g.host.Preload(accounts, g.host.owner.rebuild)
	return loading || hasPattern || len(accounts) == 0
}
