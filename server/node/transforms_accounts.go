package node

import (
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/transforms/transformcheck"
)

// maxOtherAccounts limits the accounts that a response names.
const maxOtherAccounts = 100

// checkAccountName returns an error for a name that no account of this server has or can have.
func (n *Node) checkAccountName(name string) error {
	if _, isLive := n.accounts.Lookup(name); isLive {
		return nil
	}
	return transformcheck.Account(n.Options(), n.auth.ResolvesAccounts(), name)
}

// transformz answers the operator. It refuses an unknown account, and names those that the default one leaves out.
func (n *Node) transformz(o monitor.TransformzOptions) (*monitor.Transformz, error) {
	z, err := n.monitor.Transformz(o)
	if err != nil {
		return nil, err
	}
	for i := range z.Transforms {
		if r := n.transforms.LatestRejection(z.Transforms[i].Name, ""); r != nil {
			z.Transforms[i].Rejection = &monitor.Rejection{Time: r.Time, Reason: r.Reason}
		}
	}
	switch {
	case o.Subject == "":
		return z, nil
	case o.Account != "":
		return z, n.checkAccountName(o.Account)
	}
	z.OtherAccounts = n.accountsWithTransforms()
	return z, nil
}

func (n *Node) accountsWithTransforms() (others []string) {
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
	return others[:min(len(others), maxOtherAccounts)]
}
