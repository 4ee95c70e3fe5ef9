package wasm

import (
	"math"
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

// charge is the memory that one instance has taken from its tenant's budget.
type charge struct {
	account    *budget.Account
	bytes      int64
	guaranteed int64 // up to which it is not refused
	refusal    error // of the latest request in the current call, or nil
}

// newCharge returns the charge for a further instance.
func (s *hostState) newCharge() charge {
	c := charge{account: s.payer.Account}
	others := s.instances.Add(1) - 1
	switch {
	case s.payer.Committed && !s.serving.Load():
		c.guaranteed = math.MaxInt64
	case s.payer.Committed && others == 0:
		c.guaranteed = guaranteedMemory
	}
	return c
}

func (c *charge) take(bytes int64) error {
	if bytes <= c.guaranteed-c.bytes {
		c.account.Force(bytes)
	} else {
		c.refusal = c.account.Reserve(bytes)
		if c.refusal != nil {
			return c.refusal
		}
	}
	c.bytes += bytes
	return nil
}

// serve ends the opening of a transform, of which i is the first instance.
func (i *instance) serve() {
	i.hostState.serving.Store(true)
	i.charge.guaranteed = min(i.charge.guaranteed, guaranteedMemory)
}

// releaseCharge returns the instance's memory to the budget.
func (i *instance) releaseCharge() {
	i.hostState.instances.Add(-1)
	i.charge.account.Release(i.charge.bytes)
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
