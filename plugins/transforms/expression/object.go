//go:build !slim

package expression

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/jsonindex"
)

// object is a CEL map with string keys that keeps their order. A look-up in a JSON object or a header block reads it in
// place; other operations list its members first.
type object struct {
	scope     *Scope
	source    source
	json      jsonindex.Value
	members   []member       // valid if source is fromMembers
	positions map[string]int // index into members; nil in a small object that was never changed
}

var _ traits.Mapper = (*object)(nil)

// source says where an object's members are.
type source uint8

const (
	fromMembers source = iota
	fromJSON
	fromHeader
)

// member is one entry of an object.
type member struct {
	name   string
	quoted []byte  // the name as the payload has it; nil if it comes from elsewhere
	value  ref.Val // nil if the value is json, which is then encoded as it was written
	json   jsonindex.Value
}

// memberCost is the cost of listing a member.
const memberCost = 4

// list returns the members.
func (o *object) list() []member {
	source := o.source
	o.source = fromMembers
	switch source {
	case fromJSON:
		for name, value := range o.json.Members() {
			o.set(member{name: string(name.ExactText()), quoted: name.Raw(), json: value})
		}
	case fromHeader:
		o.scope.chargeBytes(len(o.scope.message.Header))
		for name, value := range header.Fields(o.scope.message.Header) {
			if _, repeated := o.positions[string(name)]; !repeated {
				o.set(member{name: string(name), value: types.String(value)})
			}
		}
	}
	return o.members
}

// set adds a member, or replaces the one with the same name.
func (o *object) set(m member) {
	o.scope.charge(memberCost + int64(len(m.name)/bytesPerUnit))
	if i, ok := o.positions[m.name]; ok {
		o.members[i] = m
		return
	}
	if o.positions == nil {
		o.positions = map[string]int{}
	}
	o.positions[m.name] = len(o.members)
	o.members = append(o.members, m)
}

func (o *object) valueOf(m *member) ref.Val {
	if m.value == nil {
		return o.scope.decode(m.json)
	}
	return m.value
}

func (o *object) Find(key ref.Val) (ref.Val, bool) {
	name, ok := key.(types.String)
	switch {
	case !ok:
		return nil, false
	case o.source == fromJSON:
		return o.findInJSON(string(name))
	case o.source == fromHeader:
		o.scope.charge(1 + int64(len(o.scope.message.Header)/4))
		value, found := header.Lookup(o.scope.message.Header, string(name))
		if !found {
			return nil, false
		}
		return o.scope.text(value), true
	}
	i, found := o.positions[string(name)]
	if o.positions == nil {
		i = slices.IndexFunc(o.members, func(m member) bool { return m.name == string(name) })
		found = i >= 0
	}
	if !found {
		return nil, false
	}
	return o.valueOf(&o.members[i]), true
}

func (o *object) findInJSON(name string) (ref.Val, bool) {
	var last jsonindex.Value
	found := false
	scanned := 0
	for key, value := range o.json.Members() {
		scanned += len(key.Raw())
		if string(key.ExactText()) == name {
			last = value
			found = true
		}
	}
	o.scope.chargeBytes(2 * scanned)
	if !found {
		return nil, false
	}
	return o.scope.decode(last), true
}

func (o *object) Get(key ref.Val) ref.Val {
	if value, found := o.Find(key); found {
		return value
	}
	return types.NewErr("no such key: %v", key)
}

func (o *object) Contains(key ref.Val) ref.Val {
	_, found := o.Find(key)
	return types.Bool(found)
}

func (o *object) Size() ref.Val { return types.Int(len(o.list())) }

func (o *object) IsZeroValue() bool { return len(o.list()) == 0 }

func (o *object) Iterator() traits.Iterator {
	members := o.list()
	o.scope.charge(int64(len(members)))
	names := make([]string, len(members))
	for i := range members {
		names[i] = members[i].name
	}
	return types.NewStringList(types.DefaultTypeAdapter, names).Iterator()
}

func (o *object) Equal(other ref.Val) ref.Val {
	entries, ok := other.(traits.Mapper)
	if !ok || entries.Size() != o.Size() {
		return types.False
	}
	for i := range o.members {
		own := o.valueOf(&o.members[i])
		o.scope.chargeBytes(len(o.members[i].name))
		o.scope.chargeValue(own)
		value, found := entries.Find(types.String(o.members[i].name))
		if !found || !equal(own, value) {
			return types.False
		}
	}
	return types.True
}

func (o *object) Type() ref.Type { return types.MapType }

func (o *object) Value() any { return o }

func (o *object) String() string { return "map" }

func (o *object) ConvertToType(t ref.Type) ref.Val { return convert(o, t) }

func (o *object) ConvertToNative(t reflect.Type) (any, error) {
	return nil, fmt.Errorf("cannot convert a map to %v", t)
}

// convert implements ConvertToType for a map or list.
func convert(v ref.Val, t ref.Type) ref.Val {
	switch t {
	case v.Type():
		return v
	case types.TypeType:
		return v.Type().(ref.Val)
	}
	return types.NewErr("type conversion error from '%s' to '%s'", v.Type().TypeName(), t.TypeName())
}

// The functions that change a map. CEL has none, and masking or enriching a payload needs them.
const (
	withFunction    = "with"
	withoutFunction = "without"
)

// objectFunctions declares with and without. Their calls need the scope, so call.invoke implements them.
func objectFunctions() []cel.EnvOption {
	entries := cel.MapType(cel.StringType, cel.DynType)
	return []cel.EnvOption{
		cel.Function(withFunction, cel.MemberOverload("map_with_map", []*cel.Type{entries, entries}, entries)),
		cel.Function(withoutFunction,
			cel.MemberOverload("map_without_string", []*cel.Type{entries, cel.StringType}, entries),
			cel.MemberOverload("map_without_list", []*cel.Type{entries, cel.ListType(cel.StringType)}, entries)),
	}
}

// with returns the members of both maps. Those of the second replace those of the first.
func (s *Scope) with(args []ref.Val) ref.Val {
	merged := &object{scope: s}
	for _, arg := range args {
		members, ok := membersOf(arg)
		if !ok {
			return types.NoSuchOverloadErr()
		}
		for _, m := range members {
			merged.set(m)
		}
	}
	return merged
}

// without returns a map without the member, or the list of members, that the second argument names.
func (s *Scope) without(args []ref.Val) ref.Val {
	members, ok := membersOf(args[0])
	names, isList := args[1].(traits.Lister)
	_, isName := args[1].(types.String)
	if !ok || !isList && !isName {
		return types.NoSuchOverloadErr()
	}
	if isName {
		names = types.NewRefValList(types.DefaultTypeAdapter, args[1:])
	}
	rest := &object{scope: s}
	for _, m := range members {
		s.chargeValue(names)
		if names.Contains(types.String(m.name)) != types.True {
			rest.set(m)
		}
	}
	return rest
}

// membersOf lists a map whose keys are strings. A map literal has no order, so its members are sorted by name.
func membersOf(v ref.Val) (members []member, ok bool) {
	if o, ok := v.(*object); ok {
		return o.list(), true
	}
	entries, ok := v.(traits.Mapper)
	if !ok {
		return nil, false
	}
	for i := entries.Iterator(); i.HasNext() == types.True; {
		name, ok := i.Next().(types.String)
		if !ok {
			return nil, false
		}
		members = append(members, member{name: string(name), value: entries.Get(name)})
	}
	slices.SortFunc(members, func(a, b member) int { return strings.Compare(a.name, b.name) })
	return members, true
}
