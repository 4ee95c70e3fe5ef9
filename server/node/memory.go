package node

import (
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/machine"
	"github.com/trellismq/trellis/internal/base/memlimit"
)

// MemoryLimit returns the bytes that the configuration, or else the container or GOMEMLIMIT, gives the server. It is
// [memlimit.None] if there is no limit.
func MemoryLimit(o *config.Options) int64 {
	switch size := configured.ServerMemory(o); {
	case size > 0:
		return size
	case size < 0:
		return memlimit.None
	}
	return min(memlimit.Container(), memlimit.Runtime())
}

// memoryBudget returns the size of the server's budget in bytes, or 0 for none.
func memoryBudget(o *config.Options) int64 {
	limit := MemoryLimit(o)
	if physical := machine.Memory(); configured.ServerMemory(o) == 0 && physical > 0 {
		limit = min(limit, physical)
	}
	if limit == memlimit.None {
		return 0
	}
	return limit
}
