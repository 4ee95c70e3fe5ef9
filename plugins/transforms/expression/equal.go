//go:build !slim

package expression

import (
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// equal is the library's equality, extended to a [number] at any depth.
func equal(a, b ref.Val) bool {
	if isNumber(a) || isNumber(b) {
		a, b = comparands(a, b)
	}
	switch a := a.(type) {
	case types.String, types.Int, *object:
	case *types.Optional:
		if other, ok := b.(*types.Optional); ok && a.HasValue() && other.HasValue() {
			return equal(a.GetValue(), other.GetValue())
		}
	case traits.Lister:
		other, ok := b.(traits.Lister)
		return ok && a.Size() == other.Size() && equalElements(a.Iterator(), other.Iterator())
	case traits.Mapper:
		other, ok := b.(traits.Mapper)
		return ok && a.Size() == other.Size() && equalEntries(a, other)
	}
	return types.Equal(a, b) == types.True
}

func equalElements(a, b traits.Iterator) bool {
	for a.HasNext() == types.True {
		if !equal(a.Next(), b.Next()) {
			return false
		}
	}
	return true
}

func equalEntries(a, b traits.Mapper) bool {
	for i := a.Iterator(); i.HasNext() == types.True; {
		key := i.Next()
		if value, found := b.Find(key); !found || !equal(a.Get(key), value) {
			return false
		}
	}
	return true
}

// contains implements the operator in.
func contains(value, container ref.Val) ref.Val {
	switch container := container.(type) {
	case traits.Lister:
		for i := container.Iterator(); i.HasNext() == types.True; {
			if equal(value, i.Next()) {
				return types.True
			}
		}
		return types.False
	case traits.Mapper:
		if key := keyOf(value); !types.IsError(key) {
			return container.Contains(key)
		}
		return types.False
	}
	return types.NoSuchOverloadErr()
}

// keyOf returns the form in which a value is a key or an index, or an error if it cannot be one.
func keyOf(v ref.Val) ref.Val {
	switch v := v.(type) {
	case types.Bytes:
		return types.NewErr("a value of type bytes cannot be a key")
	case *number:
		if whole := v.integer(); equal(v, whole) {
			return whole
		}
		if v.rounded() {
			return types.NewErr("the number %.40s has too many digits: use string()", v.raw)
		}
		return v.Double
	}
	return v
}
