package wasm

import (
	"reflect"

	"github.com/tetratelabs/wazero/api"
	"github.com/tetratelabs/wazero/experimental"
)

// global is a global of an instance. wazero has no API that sets one which the module does not export, as Go and
// AssemblyScript have them. A test pins this for the version in use.
type global interface {
	Value() (low, high uint64)
	SetValue(low, high uint64)
}

// valueTypeFuncref is the type of references to functions, for which wazero has no constant.
const valueTypeFuncref api.ValueType = 0x70

// numericGlobals returns the globals that hold no references. Those would point into their own instance.
func (i *instance) numericGlobals() (numeric []global) {
	module := i.module.(experimental.InternalModule)
	all := reflect.ValueOf(module).Elem().FieldByName("Globals")
	for n := range module.NumGlobal() {
		if kind := module.Global(n).Type(); kind != valueTypeFuncref && kind != api.ValueTypeExternref {
			numeric = append(numeric, all.Index(n).Interface().(global))
		}
	}
	return numeric
}

// globalValues returns the values of the numeric globals.
func (i *instance) globalValues() (values [][2]uint64) {
	for _, g := range i.numericGlobals() {
		low, high := g.Value()
		values = append(values, [2]uint64{low, high})
	}
	return values
}

// setGlobals takes the globalValues of another instance of the program.
func (i *instance) setGlobals(values [][2]uint64) {
	for n, g := range i.numericGlobals() {
		g.SetValue(values[n][0], values[n][1])
	}
}
