package wasm

import (
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/wasm/fuel"
)

const (
	// A compilation that no budget limits may take baseCeiling, and ceilingPerByte for each byte of the module. Real
	// modules need about a third of the latter.
	baseCeiling, ceilingPerByte = 512 << 20, 64
	// maxCompileTime is the longest estimated compilation of a tenant's module. It cannot be interrupted.
	maxCompileTime = 2 * time.Minute
)

func ceiling(size int) int64 { return baseCeiling + ceilingPerByte*int64(size) }

// compileLimit returns the temporary memory that compiling a module of that size may take, or 0 if no budget limits it,
// and the option that raises it. By default a tenant gets no more than the operator, however much is free.
func compileLimit(size int, payer budget.Payer) (bytes int64, option string) {
	allowed := payer.MaxMemory()
	switch {
	case !payer.SharesServer():
		return allowed, "budgets.max_memory"
	case allowed < ceiling(size)/2:
		return allowed, "budgets.server_memory"
	}
	return ceiling(size) / 2, "the default of budgets.max_memory"
}

// admit returns the cost of a module, or refuses one that is too costly for its payer. It compiles nothing.
func admit(module []byte, payer budget.Payer) (fuel.Cost, error) {
	return admitBy(fuel.Estimate, module, payer)
}

// admitBy is admit with another source of the estimate.
func admitBy(estimate func([]byte, int64) (fuel.Cost, error), module []byte, payer budget.Payer) (fuel.Cost, error) {
	allowed, option := compileLimit(len(module), payer)
	limited := allowed > 0 && !payer.Committed
	limit := max(ceiling(len(module)), 2*allowed)
	if limited {
		limit = 2 * allowed // for the compiled code, and as much again while it is compiled
	}
	cost, err := estimate(module, limit)
	switch {
	case limited && errors.Is(err, fuel.ErrCost):
		return cost, fmt.Errorf("the module exceeds the %d bytes that %s allows: %w", allowed, option, err)
	case errors.Is(err, fuel.ErrCost):
		return cost, fmt.Errorf("the module is too costly: %w", err)
	case err != nil:
		return cost, fmt.Errorf("%w: %w", ErrGuest, err)
	case limited && cost.Scratch+cost.Function > allowed:
		return cost, fmt.Errorf("the module exceeds the %d bytes that %s allows: it needs %d to compile",
			allowed, option, cost.Scratch+cost.Function)
	case payer.Account != nil && !payer.Committed && cost.Time > maxCompileTime:
		return cost, fmt.Errorf("the module is too costly: it may take %v to compile, and the limit is %v",
			cost.Time.Round(time.Second), maxCompileTime)
	}
	return cost, nil
}

// compilerThreads returns how many functions may be compiled at once.
func (g *guest) compilerThreads(payer budget.Payer) int {
	if payer.Account != nil {
		return 1
	}
	affordable := baseCeiling / (g.cost.Function + 1)
	return int(max(min(int64(runtime.GOMAXPROCS(0)), affordable), 1))
}
