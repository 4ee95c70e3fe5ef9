package main

import (
	"fmt"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/tools/go/types/typeutil"
)

// members returns the exported fields and methods of a type, including promoted ones.
func members(t types.Type) []types.Object {
	var all []types.Object
	for _, method := range typeutil.IntuitiveMethodSet(t, nil) {
		all = append(all, method.Obj())
	}
	for _, field := range fields(t, nil) {
		if selected, _, _ := types.LookupFieldOrMethod(t, true, field.Pkg(), field.Name()); selected == field {
			all = append(all, field)
		}
	}
	return slices.DeleteFunc(all, func(o types.Object) bool { return !o.Exported() })
}

// fields returns the fields of a struct and of those that it embeds, except the structs in outer.
func fields(t types.Type, outer []*types.Struct) (all []*types.Var) {
	if pointer, ok := t.Underlying().(*types.Pointer); ok {
		t = pointer.Elem()
	}
	s, ok := t.Underlying().(*types.Struct)
	if !ok || slices.Contains(outer, s) {
		return nil
	}
	for field := range s.Fields() {
		all = append(all, field)
		if field.Embedded() {
			all = append(all, fields(field.Type(), append(slices.Clip(outer), s))...)
		}
	}
	return all
}

// namedType is a defined type or an alias.
type namedType interface {
	Obj() *types.TypeName
	TypeArgs() *types.TypeList
}

// mentions returns the names of types that appear in t as it is written.
func mentions(t types.Type) (names []*types.TypeName) {
	var parts []types.Type
	switch t := t.(type) {
	case namedType:
		names = append(names, t.Obj())
		parts = slices.Collect(t.TypeArgs().Types())
	case *types.Map:
		parts = []types.Type{t.Key(), t.Elem()}
	case interface{ Elem() types.Type }:
		parts = []types.Type{t.Elem()}
	case *types.Signature:
		parts = []types.Type{t.Params(), t.Results()}
	case *types.Tuple:
		for v := range t.Variables() {
			parts = append(parts, v.Type())
		}
	case *types.Struct, *types.Interface:
		for _, member := range members(t) {
			parts = append(parts, member.Type())
		}
	}
	for _, part := range parts {
		names = append(names, mentions(part)...)
	}
	return names
}

// shape spells a type without what may change compatibly: the names of parameters, the folders of packages, and the
// fields of a struct, which are compared one by one.
func shape(t types.Type) string {
	var parts []string
	switch t := types.Unalias(t).(type) {
	case *types.Struct:
		return "struct"
	case *types.Interface:
		for method := range t.Methods() {
			parts = append(parts, method.Name()+" "+shape(method.Type()))
		}
		return "interface{" + strings.Join(parts, "; ") + "}"
	case *types.Tuple:
		for v := range t.Variables() {
			parts = append(parts, shape(v.Type()))
		}
		return strings.Join(parts, ", ")
	case *types.Signature:
		parameters := shape(t.Params())
		if t.Variadic() {
			parameters += "..."
		}
		return fmt.Sprintf("func(%s) (%s)", parameters, shape(t.Results()))
	default:
		return types.TypeString(t, (*types.Package).Name)
	}
}
