package config

import (
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/option"
)

// Budgets bound the memory and CPU time that one server spends on each account's transforms, filters and held keys.
type Budgets struct {
	// Budget applies to every account.
	Budget
	// ServerMemory is the memory of the whole server in bytes. 0 is not set, and -1 is no limit.
	ServerMemory int64
	// Accounts overrides it, by the account's name or, in operator mode, its public key.
	Accounts map[string]*Budget
}

// Budget is the size of one account's budget. A field that is 0 is not set, and -1 is no limit.
type Budget struct {
	MaxMemory int64 // in bytes
	MaxCPU    int64 // in percent of a core
}

func budgetRows(memoryDefault, cpuDefault string) []option.Binding[*Budget] {
	return []option.Binding[*Budget]{
		option.Into(option.Size("max_memory").Check(unlimitedOr(between(1, 1<<50))).
			Doc("Memory of one account's transforms, filters and held keys; -1 is unlimited; default: "+memoryDefault),
			func(b *Budget) *int64 { return &b.MaxMemory }),
		option.Into(option.Number("max_cpu").Unit("percent of a core").Check(unlimitedOr(between(1, 100_000))).
			Doc("Time of one account's transforms and filters; -1 is unlimited; default: "+cpuDefault),
			func(b *Budget) *int64 { return &b.MaxCPU }),
	}
}

var accountBudgetSchema = option.NewSchema(budgetRows("as for all.", "as for all."))

var budgetsSchema = option.NewSchema(
	option.Within(func(b *Budgets) *Budget { return &b.Budget },
		budgetRows("a share of the free part of server_memory.", "half of all cores.")...),
	[]option.Binding[*Budgets]{
		option.Into(option.Size("server_memory").Check(unlimitedOr(between(32<<20, 1<<50))).
			Doc("Memory of the whole server, which sizes its queues and caches; -1 is unlimited; "+
				"default: the least of the container's limit, GOMEMLIMIT and the machine's memory."),
			func(b *Budgets) *int64 { return &b.ServerMemory }),
		option.Into(option.Custom("accounts", "map of blocks", readAccountBudgets).Fields(accountBudgetSchema.Table()).
			Doc("Budgets of single accounts, by name, by a template's pattern or, in operator mode, by public key."),
			func(b *Budgets) *map[string]*Budget { return &b.Accounts }),
	},
)

var budgetsRows = []option.Binding[*Options]{
	option.Into(option.Struct("budgets", budgetsSchema).
		Doc("The memory and CPU time that the server spends, in all and on each account."),
		func(o *Options) **Budgets { return &o.Budgets }),
}

func readAccountBudgets(n *option.Node) map[string]*Budget {
	example := func(account string) string {
		return snippet.For(n.Pos.File).Format(snippet.Block(account, snippet.Set("max_memory", "1GB")))
	}
	if n.Kind() != option.Map {
		n.Errorf("expected accounts to have a block for each account: %s", example("NAME"))
		return nil
	}
	all := make(map[string]*Budget)
	for _, field := range n.Fields() {
		switch {
		case field.Referenced: // a variable, not an account
		case field.Kind() != option.Map:
			field.Errorf("expected the budget of account %q to be a block: %s", field.Key, example(field.Key))
		default:
			all[field.Key] = accountBudgetSchema.Read(field)
		}
	}
	return all
}

// unlimitedOr accepts -1, and checks other values with check.
func unlimitedOr(check func(*option.Node, int64)) func(*option.Node, int64) {
	return func(n *option.Node, given int64) {
		if given != -1 {
			check(n, given)
		}
	}
}
