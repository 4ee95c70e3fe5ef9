package node

import (
	"cmp"
	"context"
	"runtime"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/accountname"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/module"
)

// budgetsComponent sets the limits of the server's and the accounts' budgets, before anything is charged to them.
func budgetsComponent(n *Node) module.Component {
	apply := func(o *config.Options) {
		server := n.budgets().Server()
		server.SetLimit(memoryBudget(o))
		server.SetHeapLimited(MemoryLimit(o) == server.Limit())
		var usual int64
		if server.Limit() == 0 {
			usual = budget.FallbackMemory
		}
		limitsOf := func(account string) budget.Limits { return budgetLimits(o, account, usual) }
		n.budgets().SetLimits(limitsOf)
	}
	return module.Component{
		Name: "budgets",
		Start: func(_ context.Context, o *config.Options) error {
			apply(o)
			n.budgets().Server().OnShortage((&shortageLog{node: n}).report)
			return nil
		},
		Prepare: func(_ context.Context, _, next *config.Options) (config.Change, error) {
			return module.OnCommit(func() { apply(next) }), nil
		},
	}
}

func (n *Node) budgets() *budget.Table { return contract.Of(n.broker).Budgets() }

// budgetLimits returns the limits of an account. The most specific option wins, and then the usual memory.
func budgetLimits(o *config.Options, account string, usualMemory int64) budget.Limits {
	var own, common config.Budget
	patterns := accountname.Patterns(o.AccountPatterns())
	if o.Budgets != nil {
		common = o.Budgets.Budget
		named := cmp.Or(o.Budgets.Accounts[account], new(config.Budget))
		matched := new(config.Budget)
		if pattern := patterns.Of(account); pattern != "" {
			matched = cmp.Or(o.Budgets.Accounts[pattern], matched)
		}
		own.MaxMemory, own.MaxCPU = cmp.Or(named.MaxMemory, matched.MaxMemory), cmp.Or(named.MaxCPU, matched.MaxCPU)
	}
	var tenantCPU int64
	if configured.MayDeploy(o, account) {
		tenantCPU = o.Deployments.MaxCPU
	}
	halfOfAllCores := 50 * int64(runtime.GOMAXPROCS(0))
	return budget.Limits{
		Memory: max(cmp.Or(own.MaxMemory, common.MaxMemory, usualMemory), 0),
		Shared: own.MaxMemory == 0 && common.MaxMemory == 0,
		CPU:    max(cmp.Or(own.MaxCPU, tenantCPU, common.MaxCPU, halfOfAllCores), 0),
	}
}
