//go:build !slim

package expression

import (
	"fmt"
	"reflect"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/trellismq/trellis/sdk/jsonindex"
)

// array is a JSON array as a CEL list. Its elements are converted when the first one is read.
type array struct {
	scope    *Scope
	json     jsonindex.Value
	elements traits.Lister
}

var _ traits.Lister = (*array)(nil)

func (a *array) list() traits.Lister {
	if a.elements == nil {
		a.scope.charge(int64(a.json.Len()))
		values := make([]ref.Val, 0, a.json.Len())
		for element := range a.json.Elements() {
			values = append(values, a.scope.decode(element))
		}
		a.elements = types.NewRefValList(types.DefaultTypeAdapter, values)
	}
	return a.elements
}

func (a *array) Size() ref.Val { return types.Int(a.json.Len()) }

func (a *array) IsZeroValue() bool { return a.json.Len() == 0 }

func (a *array) Get(index ref.Val) ref.Val { return a.list().Get(index) }

func (a *array) Add(other ref.Val) ref.Val { return a.list().Add(other) }

func (a *array) Contains(value ref.Val) ref.Val { return a.list().Contains(value) }

func (a *array) Iterator() traits.Iterator { return a.list().Iterator() }

func (a *array) Equal(other ref.Val) ref.Val { return a.list().Equal(other) }

func (a *array) Type() ref.Type { return types.ListType }

func (a *array) Value() any { return a }

func (a *array) String() string { return "list" }

func (a *array) ConvertToType(t ref.Type) ref.Val { return convert(a, t) }

func (a *array) ConvertToNative(t reflect.Type) (any, error) {
	return nil, fmt.Errorf("cannot convert a list to %v", t)
}
