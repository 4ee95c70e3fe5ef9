package node

import (
	"cmp"
	"fmt"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/transforms/transformcheck"
)

// checkAccountNames refuses options that name an account which cannot exist. resolves says whether an authenticator
// defines accounts, which for a plugin without a manifest is known only once it runs.
func checkAccountNames(o *config.Options, resolves bool) error {
	return cmp.Or(checkLeafAccounts(o, resolves), transformcheck.Selection(o, resolves, o.Transforms...))
}

func checkLeafAccounts(o *config.Options, resolves bool) error {
	if o.LeafNodes == nil || resolves || configured.OperatorMode(o) {
		return nil
	}
	for _, r := range o.LeafNodes.Remotes {
		if !definesAccount(o, r.Account) {
			return fmt.Errorf("cannot find local account %q specified in leafnode remote", r.Account)
		}
	}
	a := cmp.Or(o.LeafNodes.Authorization, new(config.LeafAuthorization))
	for _, u := range append(leafUsers(a), &config.LeafUser{Account: a.Account}) {
		if !definesAccount(o, u.Account) {
			return fmt.Errorf("cannot find local account %q specified in leafnode authorization", u.Account)
		}
	}
	return nil
}

func definesAccount(o *config.Options, name string) bool {
	isSystem := name == configured.SystemAccount(o) && !o.System.Disabled
	return name == "" || name == config.DefaultAccount || isSystem || o.Account(name) != nil
}
