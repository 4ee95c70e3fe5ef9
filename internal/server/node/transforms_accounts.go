package node

import (
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/plugin/transformcheck"
)

// maxOtherAccounts limits the accounts that /transformz names.
const maxOtherAccounts = 100

// checkAccountName returns an error for a name that no account of this server has or can have.
func (n *Node) checkAccountName(name string) error {
	if _, isLive := n.accounts.Lookup(name); isLive {
		return nil
	}
	return transformcheck.Account(n.Options(), n.auth.ResolvesAccounts(), name)
}

// accountsBeside implements monitor.Source.OtherAccounts.
func (n *Node) accountsBeside(account string) (others []string, _ error) {
	if account != "" {
		return nil, n.checkAccountName(account)
	}
	for _, t := range n.Options().Transforms {
		others = append(others, t.Accounts...)
	}
	for _, d := range n.transforms.Deployments() {
		others = append(others, d.Tenant)
		others = append(others, d.Config.Accounts...)
	}
	others = slices.DeleteFunc(others, func(name string) bool { return name == "" || name == config.DefaultAccount })
	slices.Sort(others)
	others = slices.Compact(others)
	return others[:min(len(others), maxOtherAccounts)], nil
}
