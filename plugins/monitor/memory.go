package monitor

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/internal/base/budget"
)

var memoryMetrics = []metric[*budget.Server]{
	gaugeOf("budget_bytes", "The server's memory budget, or 0.", (*budget.Server).Limit),
	gaugeOf("pressure", "1 while caches and queues are shrunk, because the heap is near the budget.",
		func(s *budget.Server) int {
			if s.UnderPressure() {
				return 1
			}
			return 0
		}),
}

// poolUsage is the state of a part of the budget, in bytes.
type poolUsage struct{ used, limit int64 }

var poolMetrics = []metric[poolUsage]{
	gaugeOf("used_bytes", "Memory in use in a part of the budget.", func(u poolUsage) int64 { return u.used }),
	gaugeOf("limit_bytes", "The size of that part, or 0.", func(u poolUsage) int64 { return u.limit }),
}

var dropMetrics = []metric[int64]{
	{"messages_total", "Messages that the server has accepted and then lost, by cause.", counter,
		func(n int64) float64 { return float64(n) }},
}

func (c *collector) collectMemory(to chan<- prometheus.Metric, id string) {
	s := c.monitor.budgets().Server()
	collect(to, c.memory, s, id)
	for name, pool := range map[string]*budget.Pool{
		"inboxes": &s.Inboxes, "routes": &s.Routes, "writes": &s.Writes, "replication": &s.Replication,
		"clients": &s.Clients, "leaderless": &s.Leaderless, "hubs": &s.Hubs,
	} {
		collect(to, c.pools, poolUsage{pool.Used(), pool.Limit()}, id, name)
	}
	collect(to, c.pools, poolUsage{s.Accounts.Used(), s.AccountsCapacity()}, id, "accounts")
}

func (c *collector) collectDrops(to chan<- prometheus.Metric, id string) {
	log := contract.Of(c.monitor.source.Broker).Drops()
	for cause := range drops.NumCauses {
		collect(to, c.drops, log.Total(cause), id, cause.String())
	}
}
