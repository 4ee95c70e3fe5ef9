package wasm

import (
	"cmp"
	"reflect"

	"github.com/tetratelabs/wazero/api"

	"github.com/trellismq/trellis/internal/base/budget"
)

const (
	// guaranteedMemory is what one instance of a committed version may have even if the budget is used up.
	guaranteedMemory = 16 << 20
	// maxIdleStack is the largest native stack that an instance keeps between calls.
	maxIdleStack = 256 << 10
)

// charge is the memory that one instance has taken from a budget.
type charge struct {
	budget.WorkingSet
	refusal error // of the latest request in the current call, or nil
}

// operatorHost is a host that has a budget for the instances of the operator's scripts.
type operatorHost interface {
	// OperatorBudget returns nil for the transform of a tenant.
	OperatorBudget() *budget.Account
}

// instanceBudget returns the budget that pays for instances, or nil.
func (s *hostState) instanceBudget() *budget.Account { return cmp.Or(s.payer.Account, s.operator) }

// newCharge returns the charge for a further instance.
func (s *hostState) newCharge() charge {
	c := charge{Account: s.instanceBudget()}
	others := s.instances.Add(1) - 1
	if s.payer.Committed && others == 0 {
		c.Guaranteed = guaranteedMemory
	}
	return c
}

// pay charges for more memory of the instance. Once the transform serves, that may wait for other instances.
func (i *instance) pay(bytes int64) error {
	if i.hostState.operator != nil { // the operator's mask must run, whatever the tenants hold
		i.charge.Displace(bytes)
		return nil
	}
	if i.hostState.serving.Load() {
		i.charge.refusal = i.charge.Grow(i.calling, bytes)
	} else {
		i.charge.refusal = i.charge.Admit(bytes, i.hostState.payer.Committed)
	}
	return i.charge.refusal
}

// releaseCharge returns the instance's memory to the budget.
func (i *instance) releaseCharge() {
	i.hostState.instances.Add(-1)
	i.charge.Release()
	i.charge = charge{}
}

// export is a function of an instance. wazero gives each a stack, which deep recursion grows to 100 MB for good.
type export struct {
	api.Function
	name  string
	stack reflect.Value // invalid in the interpreter; a test pins it for the version of wazero in use
}

func exportOf(module api.Module, name string) export {
	f := export{Function: module.ExportedFunction(name), name: name}
	if f.Function != nil {
		if stack := reflect.Indirect(reflect.ValueOf(f.Function)).FieldByName("stack"); stack.Kind() == reflect.Slice {
			f.stack = stack
		}
	}
	return f
}

// trimStack replaces a large stack with a new one.
func (f *export) trimStack(module api.Module) {
	if f.stack.IsValid() && f.stack.Len() > maxIdleStack {
		*f = exportOf(module, f.name)
	}
}
