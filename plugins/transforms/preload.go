package transforms

import (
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

// preloadedAccounts returns the accounts that a transform covers by default, or nil if they are too many or unknown.
func preloadedAccounts(o *config.Options, system string) []string {
	if hasOperator(o) || len(o.Accounts) > maxPreloadedAccounts {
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
	accounts := p.Accounts
	if len(accounts) == 0 {
		accounts = plan.preloaded
	}
	loading := g.host.Preload(accounts, g.host.owner.rebuild)
	return loading || len(accounts) == 0
}
