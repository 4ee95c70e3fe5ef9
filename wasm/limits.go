package wasm

import (
	"runtime"
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

// Limits and defaults.
const (
	pageSize  = 64 << 10
	maxMemory = 4 << 30
	// slice is the fuel for about 1 ms: the longest that a module with sliced fuel runs without yielding.
	slice = 10_000_000
	// shortFuel and longFuel are the default budgets of a call, without and with slices.
	shortFuel = slice
	longFuel  = 1_000_000_000
	// startFuel is the budget for initializing an instance, before its first call.
	startFuel = 200_000_000
)

var (
	memoryOption = option.Size("memory").Default(64 << 20).Unit("bytes").
			Doc("Maximum memory of one instance. For a script, the default grows with the size of the message.").
			Check(func(n *option.Node, v int64) {
			if v < pageSize || v > maxMemory {
				n.Errorf("memory: %d bytes, expected 64K to 4G", v)
			}
		})
	fuelOption = option.Number("fuel").Unit("units").
			Doc("Instruction budget per message or call; default: 10 million (about 1 ms), or 100 times that " +
			"for modules with imports, and at least 1,000 per byte of a message. If it is set, a runaway module " +
			"without imports can pause the broker for its whole budget; otherwise for 1 ms.").
		Check(func(n *option.Node, v int64) {
			if v < 1000 {
				n.Errorf("fuel: %d units, expected 1000 or more", v)
			}
		})
	instancesOption = option.Number("instances").
			Doc("Maximum instances per account; default: two per CPU.").
			Check(func(n *option.Node, v int64) {
			if v < 1 || v > 1024 {
				n.Errorf("instances: %d, expected 1 to 1024", v)
			}
		})
	timeoutOption = option.Duration("timeout").Default(2 * time.Second).
			Doc("Timeout of a call, for modules that use host functions. " +
			"For a script, the default grows with the size of the message.")
	limitsTable  = option.NewTable(memoryOption, fuelOption, instancesOption, timeoutOption)
	limitsOption = option.Block("limits", limitsTable).Doc("Resource limits of the module.")
)

// limits are the resource limits of one module.
type limits struct {
	memory    int64 // bytes of one instance
	fuel      int64 // units for one message or one call; 0 for the default
	instances int   // for one account
	timeout   time.Duration
}

// limitsOf reads the limits from the settings of an artefact, nil for none.
func limitsOf(s *option.Settings) limits {
	l := block(s, limitsOption, limitsTable)
	instances := int(instancesOption.Get(l))
	if instances == 0 {
		instances = 2 * runtime.GOMAXPROCS(0)
	}
	return limits{
		memory: memoryOption.Get(l), fuel: fuelOption.Get(l), instances: instances, timeout: timeoutOption.Get(l),
	}
}

// block returns a block of s, or the defaults of its table if it is omitted.
func block(s *option.Settings, o *option.Of[*option.Settings], table *option.Table) *option.Settings {
	if s != nil {
		if written := o.Get(s); written != nil {
			return written
		}
	}
	return table.Read(option.NewNode("", option.Position{}, nil, new(option.Report)))
}
