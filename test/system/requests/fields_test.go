//go:build integration

package requests

import (
	"cmp"
	"encoding"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
)

// A document is decoded JSON, whose numbers are json.Number.
type (
	document = any
	object   = map[string]document
)

const (
	repository  = "../../../"
	sampleTime  = "2020-01-02T03:04:05Z"
	sampleBytes = "eA=="
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func parse(text string) (d document) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&d); err != nil {
		panic(err.Error() + ": " + text)
	}
	return d
}

func encode(v any) string { return string(must(json.Marshal(v))) }

// fieldsOf returns a document with every field of a type, and one element in each list and map.
func fieldsOf[T any]() document { return sampleOf(reflect.TypeFor[T](), nil) }

func sampleOf(t reflect.Type, parents []reflect.Type) document {
	switch {
	case slices.Contains(parents, t), t == reflect.TypeFor[json.RawMessage]():
		return object{}
	case t == reflect.TypeFor[time.Time]():
		return sampleTime
	case t == reflect.TypeFor[[]byte]():
		return sampleBytes
	case reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()):
		return "x"
	}
	parents = append(parents, t)
	switch t.Kind() {
	case reflect.Pointer:
		return sampleOf(t.Elem(), parents)
	case reflect.Slice, reflect.Array:
		return []document{sampleOf(t.Elem(), parents)}
	case reflect.Map:
		return object{"1": sampleOf(t.Elem(), parents)}
	case reflect.Struct:
		return sampleOfStruct(t, parents)
	}
	return sampleNamed(t.Kind().String())
}

func sampleOfStruct(t reflect.Type, parents []reflect.Type) object {
	fields := object{}
	for f := range t.Fields() {
		switch name := jsonName(f.Tag); {
		case name == "-", !f.IsExported():
		case f.Anonymous && name == "":
			embedded, _ := sampleOf(f.Type, parents).(object)
			maps.Copy(fields, embedded)
		default:
			fields[cmp.Or(name, f.Name)] = sampleOf(f.Type, parents)
		}
	}
	return fields
}

func jsonName(tag reflect.StructTag) string {
	name, _, _ := strings.Cut(tag.Get("json"), ",")
	return name
}

// sampleNamed returns a value of a type as Go source spells it.
func sampleNamed(name string) document {
	switch {
	case name == "string":
		return "x"
	case name == "bool":
		return false
	case name == "[]byte":
		return sampleBytes
	case strings.HasPrefix(name, "[]"):
		return []document{sampleNamed(name[2:])}
	case slices.Contains([]string{"int", "uint", "float", "time.Duration"}, strings.TrimRight(name, "123468")):
		return json.Number("2")
	}
	return object{}
}

// fieldsIn is fieldsOf for an unexported struct, which it reads from a source file. It does not follow named types.
func fieldsIn(file, name string) document {
	for node := range ast.Preorder(must(parser.ParseFile(token.NewFileSet(), repository+file, nil, 0))) {
		spec, ok := node.(*ast.TypeSpec)
		if !ok || spec.Name.Name != name {
			continue
		}
		fields := object{}
		for _, f := range spec.Type.(*ast.StructType).Fields.List {
			if f.Tag != nil {
				tag := reflect.StructTag(strings.Trim(f.Tag.Value, "`"))
				fields[jsonName(tag)] = sampleNamed(types.ExprString(f.Type))
			}
		}
		return fields
	}
	panic(file + " does not declare " + name)
}
