package wasm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tetratelabs/wazero/experimental/wazerotest"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/test/kit/costly"
	"github.com/trellismq/trellis/test/kit/footprint"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func moduleOfShape(name string, size int) []byte {
	at := slices.IndexFunc(costly.Shapes, func(s costly.Shape) bool { return s.Name == name })
	return costly.Shapes[at].Module(size)
}

// tenantOfLargeServer has the default budget.
func tenantOfLargeServer() budget.Payer { return tenantOfServer(16 << 30) }

func tenantOfServer(memory int64) budget.Payer {
	budgets := new(budget.Table)
	budgets.Server().SetLimit(memory)
	budgets.SetLimits(func(string) budget.Limits { return budget.Limits{Shared: true} })
	return budget.Payer{Account: budgets.Of("A")}
}

func TestASlowCompilationIsRefusedOnlyForATenantsNewModule(t *testing.T) {
	t.Parallel()
	module, tenant := moduleOfShape("globals and functions", 29_000), tenantOfLargeServer()
	_, err := admit(module, tenant)
	if err == nil || !strings.Contains(err.Error(), "to compile, and the limit is 2m0s") {
		t.Errorf("got %v, want a refusal for the time", err)
	}
	tenant.Committed = true
	for name, payer := range map[string]budget.Payer{"the operator's module": {}, "a committed module": tenant} {
		_, err = admit(module, payer)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestATenantsModuleMayTakeNearlyAllOfTheCompileTime(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	module := moduleOfShape("ifs in functions", 46_000)
	cost, err := admit(module, tenantOfLargeServer())
	if err != nil || cost.Time < 110*time.Second {
		t.Errorf("a module of %d bytes is estimated at %v: %v", len(module), cost.Time, err)
	}
}

//nolint:paralleltest // it measures the heap
func TestStateIsChargedWhatItUses(t *testing.T) {
	memory := wazerotest.NewMemory(wazerotest.PageSize)
	for _, keys := range []int{800, 1000} { // before and after the map grows
		for _, size := range []uint64{1, 500} {
			footprint.Check(t, fmt.Sprint(keys, " values of size ", size), 4, func(a *budget.Account) (any, error) {
				s, err := newHostState(nil, grants{state: 1 << 20})
				if err != nil {
					return nil, err
				}
				s.stateLease = a.NewLease()
				i := &instance{hostState: s, memory: memory, calling: t.Context()}
				for n := range keys {
					length := copy(memory.Bytes, fmt.Sprint(n))
					stack := []uint64{0, uint64(length), 0, size}
					statePut(i, stack)
					if stack[0] == 0 {
						return nil, errors.New("a value is refused")
					}
				}
				return s, nil
			})
		}
	}
}
