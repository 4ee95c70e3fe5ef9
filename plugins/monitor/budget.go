package monitor

import (
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/internal/base/budget"
)

// AccountBudget is what this server spends on an account's transforms, filters and held keys. A limit of 0 is none.
type AccountBudget struct {
	Memory    int64         `json:"memory"`
	MaxMemory int64         `json:"max_memory"`
	Refusals  int64         `json:"memory_refusals"`
	CPUTime   time.Duration `json:"cpu_time"`
	MaxCPU    int64         `json:"max_cpu"`  // in percent of a core
	CPUDebt   time.Duration `json:"cpu_debt"` // how long the account's next work has to wait
}

var budgetMetrics = []metric[*AccountBudget]{
	gaugeOf("memory_bytes", "Memory in use.", func(b *AccountBudget) int64 { return b.Memory }),
	gaugeOf("max_memory_bytes", "The limit of memory, or 0.", func(b *AccountBudget) int64 { return b.MaxMemory }),
	{"memory_refusals_total", "Reservations past max_memory.", counter,
		func(b *AccountBudget) float64 { return float64(b.Refusals) }},
	{"cpu_seconds_total", "Time in transforms and filters.", counter,
		func(b *AccountBudget) float64 { return b.CPUTime.Seconds() }},
	gaugeOf("max_cpu_percent", "The limit in percent of a core, or 0.",
		func(b *AccountBudget) int64 { return b.MaxCPU }),
	gaugeOf("cpu_debt_seconds", "How long the account's next work has to wait.",
		func(b *AccountBudget) float64 { return b.CPUDebt.Seconds() }),
}

func (m *Monitor) budgets() *budget.Table { return contract.Of(m.source.Broker).Budgets() }

func accountBudget(u budget.Usage) *AccountBudget {
	return &AccountBudget{
		Memory: u.Memory, MaxMemory: u.Limits.Memory, Refusals: u.Refusals,
		CPUTime: u.CPUTime, MaxCPU: u.Limits.CPU, CPUDebt: u.Debt,
	}
}

// budgetOf returns nil for an account that has not used its budget.
func (m *Monitor) budgetOf(account string) *AccountBudget {
	usage, used := m.budgets().Usage()[account]
	if !used {
		return nil
	}
	return accountBudget(usage)
}

// collectBudgets sends the series of the first accounts by name that have used their budget.
func (c *collector) collectBudgets(to chan<- prometheus.Metric, limit int64, id string) {
	all := c.monitor.budgets().Usage()
	for i, name := range slices.Sorted(maps.Keys(all)) {
		if int64(i) >= limit {
			return
		}
		collect(to, c.budgets, accountBudget(all[name]), id, name)
	}
}
