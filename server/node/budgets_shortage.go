package node

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
)

const (
	// shortageLogInterval is the least time between two log lines about refusals.
	shortageLogInterval = time.Minute
	// listedHolders is the number of accounts that such a line names.
	listedHolders = 5
)

// shortageLog tells the operator who holds the memory that an account was refused. The refusal itself goes to a tenant,
// and so must not name other accounts.
type shortageLog struct {
	node *Node

	mu   sync.Mutex // guards last
	last time.Time
}

func (l *shortageLog) report(refusal *budget.MemoryError) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.node.clock.Now()
	if now.Sub(l.last) < shortageLogInterval {
		return
	}
	l.last = now
	l.node.log.Warnf("Account %q was refused a share of budgets.server_memory. %s. Raise server_memory, or remove "+
		"the transforms of former accounts with `trellis plugin remove --owner ACCOUNT --all`",
		refusal.Account, describeHolders(l.node.budgets()))
}

func describeHolders(budgets *budget.Table) string {
	usage := budgets.Usage()
	maps.DeleteFunc(usage, func(_ string, u budget.Usage) bool { return u.Memory == 0 })
	names := slices.SortedFunc(maps.Keys(usage), func(a, b string) int {
		return cmp.Or(cmp.Compare(usage[b].Memory, usage[a].Memory), cmp.Compare(a, b))
	})
	var total int64
	var largest []string
	for _, name := range names {
		total += usage[name].Memory
		if len(largest) < listedHolders {
			largest = append(largest, fmt.Sprintf("%q (%d)", name, usage[name].Memory))
		}
	}
	scripts := max(budgets.Server().Accounts.Used()-total, 0)
	return fmt.Sprintf("The operator's scripts hold %d bytes, and %d accounts hold %d; the largest: %s",
		scripts, len(names), total, cmp.Or(strings.Join(largest, ", "), "none"))
}
