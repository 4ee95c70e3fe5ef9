package node

import (
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/memlimit"
)

// MemoryLimit returns the bytes that the configuration, or else the container or GOMEMLIMIT, gives the server. It is
// [memlimit.None] if there is no limit.
func MemoryLimit(o *config.Options) int64 {
	switch configured := serverMemory(o); {
	case configured > 0:
		return configured
	case configured < 0:
		return memlimit.None
	}
	return min(memlimit.Container(), memlimit.Runtime())
}

func serverMemory(o *config.Options) int64 {
	if o.Budgets == nil {
		return 0
	}
	return o.Budgets.ServerMemory
}

// memoryBudget returns the size of the server's budget in bytes, or 0 for none.
func memoryBudget(o *config.Options) int64 {
	limit := MemoryLimit(o)
	if machine := machineMemory(); serverMemory(o) == 0 && machine > 0 {
		limit = min(limit, machine)
	}
	if limit == memlimit.None {
		return 0
	}
	return limit
}
