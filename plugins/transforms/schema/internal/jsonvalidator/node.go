package jsonvalidator

import (
	"math/big"
	"reflect"
	"slices"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/trellismq/trellis/plugins/transforms/schema/internal/jspattern"
	"github.com/trellismq/trellis/sdk/jsonindex"
)

// node is a compiled subschema, prepared for the walk. Keywords that need no preparation are read from the schema.
type node struct {
	schema *jsonschema.Schema
	cost   int // of the library's work on the keywords that hold lists

	kinds    uint8 // a bit for each jsonindex.Kind that "type" allows
	integers bool  // "type" allows integers
	constant *valueSet
	enum     *valueSet

	// Subschemas that apply to the same value.
	inPlace                       bool // there are some
	ref, recursiveRef, dynamicRef *node
	not, when, then, otherwise    *node
	allOf, anyOf, oneOf           []*node

	// For dynamic references: the root of the enclosing resource, and the anchors of such a root.
	resource       *node
	dynamicAnchors map[string]*node

	properties            map[string]*property
	required              int // the number of required properties
	patterns              []patternProperty
	additional            *node
	propertyNames         *node
	unevaluatedProperties *node

	prefixItems                       []*node
	items, contains, unevaluatedItems *node
	itemsKeyword                      string

	pattern *jspattern.Pattern
	bounds  []bound
}

// property is all that a schema says about one member name.
type property struct {
	schema          *node // nil unless the name is in "properties"
	required        bool
	dependentNames  []string
	dependentSchema []*node
}

type patternProperty struct {
	pattern *jspattern.Pattern
	schema  *node
}

// bound is a minimum or maximum.
type bound struct {
	keyword   string
	exact     *big.Rat
	nearest   float64
	integer   bool // exact is an integer that fits in 64 bits
	sign      int  // of the comparison of a valid number with the bound
	inclusive bool
}

// valueSet holds the values of "const" or "enum".
type valueSet struct {
	strings map[string]bool
	others  map[string]bool // by appendKey
	cost    int             // of the library's comparison with the others
}

func newValueSet(values []any) *valueSet {
	s := &valueSet{strings: map[string]bool{}, others: map[string]bool{}}
	for _, v := range values {
		if text, ok := v.(string); ok {
			s.strings[text] = true
			continue
		}
		key := appendKey(nil, v)
		s.others[string(key)] = true
		s.cost += 1 + len(key)/4
	}
	return s
}

// graph converts the library's schemas to nodes.
type graph struct {
	nodes       map[*jsonschema.Schema]*node
	unevaluated bool // some node has unevaluatedProperties or unevaluatedItems
}

// refusal stands for additionalProperties or additionalItems that are false.
var refusal = &node{schema: &jsonschema.Schema{Bool: new(false)}}

func (g *graph) node(s *jsonschema.Schema) *node {
	if s == nil {
		return nil
	}
	if n := g.nodes[s]; n != nil {
		return n
	}
	n := &node{schema: s}
	g.nodes[s] = n
	n.prepareValues()
	g.prepareInPlace(n)
	g.prepareScope(n)
	g.prepareObject(n)
	g.prepareArray(n)
	g.unevaluated = g.unevaluated || s.UnevaluatedProperties != nil || s.UnevaluatedItems != nil
	return n
}

func (g *graph) list(schemas []*jsonschema.Schema) (nodes []*node) {
	for _, s := range schemas {
		nodes = append(nodes, g.node(s))
	}
	return nodes
}

// either converts a keyword that holds a schema or a boolean. It returns nil for true.
func (g *graph) either(keyword any) *node {
	if keyword == false {
		return refusal
	}
	s, _ := keyword.(*jsonschema.Schema)
	return g.node(s)
}

var kindsOfType = map[string]uint8{
	"null": 1 << jsonindex.Null, "boolean": 1<<jsonindex.False | 1<<jsonindex.True, "number": 1 << jsonindex.Number,
	"string": 1 << jsonindex.String, "array": 1 << jsonindex.Array, "object": 1 << jsonindex.Object,
}

func (n *node) prepareValues() {
	s := n.schema
	n.kinds = 0xff
	if s.Types != nil && !s.Types.IsEmpty() {
		n.kinds = 0
		for _, name := range s.Types.ToStrings() {
			n.kinds |= kindsOfType[name]
		}
		n.integers = slices.Contains(s.Types.ToStrings(), "integer")
	}
	if s.Const != nil {
		n.constant = newValueSet([]any{*s.Const})
	}
	if s.Enum != nil {
		n.enum = newValueSet(s.Enum.Values)
		n.cost += len(s.Enum.Values) / 64
	}
	if s.Pattern != nil {
		n.pattern = patternOf(s.Pattern)
	}
	for _, b := range []bound{
		{keyword: "minimum", exact: s.Minimum, sign: 1, inclusive: true},
		{keyword: "maximum", exact: s.Maximum, sign: -1, inclusive: true},
		{keyword: "exclusiveMinimum", exact: s.ExclusiveMinimum, sign: 1},
		{keyword: "exclusiveMaximum", exact: s.ExclusiveMaximum, sign: -1},
	} {
		if b.exact != nil {
			b.nearest, _ = b.exact.Float64()
			b.integer = isInt64(b.exact)
			n.bounds = append(n.bounds, b)
		}
	}
}

func isInt64(r *big.Rat) bool { return r.IsInt() && r.Num().IsInt64() }

// patternOf returns what patternSet.compile has given the library.
func patternOf(r jsonschema.Regexp) *jspattern.Pattern { return r.(libraryPattern).Pattern }

func (g *graph) prepareInPlace(n *node) {
	s := n.schema
	n.ref = g.node(s.Ref)
	n.recursiveRef = g.node(s.RecursiveRef)
	if s.DynamicRef != nil {
		n.dynamicRef = g.node(s.DynamicRef.Ref)
	}
	n.not = g.node(s.Not)
	n.when = g.node(s.If)
	n.then = g.node(s.Then)
	n.otherwise = g.node(s.Else)
	n.allOf = g.list(s.AllOf)
	n.anyOf = g.list(s.AnyOf)
	n.oneOf = g.list(s.OneOf)
	n.inPlace = n.recursiveRef != nil || n.dynamicRef != nil || n.not != nil || n.when != nil ||
		len(n.allOf)+len(n.anyOf)+len(n.oneOf) > 0
}

// prepareScope reads what resolves dynamic references. The library does not export it, and without it the walk could
// not follow them, nor bound their cost.
func (g *graph) prepareScope(n *node) {
	fields := reflect.ValueOf(n.schema).Elem()
	n.resource = g.node((*jsonschema.Schema)(fields.FieldByName("resource").UnsafePointer()))
	for name, target := range fields.FieldByName("dynamicAnchors").Seq2() {
		if n.dynamicAnchors == nil {
			n.dynamicAnchors = map[string]*node{}
		}
		n.dynamicAnchors[name.String()] = g.node((*jsonschema.Schema)(target.UnsafePointer()))
	}
}

func (g *graph) prepareObject(n *node) {
	s := n.schema
	for name, schema := range s.Properties {
		n.property(name).schema = g.node(schema)
	}
	for _, name := range s.Required {
		if p := n.property(name); !p.required {
			p.required = true
			n.required++
		}
	}
	for name, dependency := range s.Dependencies {
		names, _ := dependency.([]string)
		schema, _ := dependency.(*jsonschema.Schema)
		n.property(name).depend(names, g.node(schema))
	}
	for name, names := range s.DependentRequired {
		n.property(name).depend(names, nil)
	}
	for name, schema := range s.DependentSchemas {
		n.property(name).depend(nil, g.node(schema))
	}
	for r, schema := range s.PatternProperties {
		n.patterns = append(n.patterns, patternProperty{patternOf(r), g.node(schema)})
	}
	n.cost += (len(s.Required) + len(s.Dependencies) + len(s.DependentRequired) + len(s.DependentSchemas)) / 8
	n.additional = g.either(s.AdditionalProperties)
	n.propertyNames = g.node(s.PropertyNames)
	n.unevaluatedProperties = g.node(s.UnevaluatedProperties)
}

func (n *node) property(name string) *property {
	if n.properties == nil {
		n.properties = map[string]*property{}
	}
	if n.properties[name] == nil {
		n.properties[name] = new(property)
	}
	return n.properties[name]
}

func (p *property) depend(names []string, schema *node) {
	p.dependentNames = append(p.dependentNames, names...)
	if schema != nil {
		p.dependentSchema = append(p.dependentSchema, schema)
	}
}

func (g *graph) prepareArray(n *node) {
	s := n.schema
	n.itemsKeyword = "items"
	all, isSchema := s.Items.(*jsonschema.Schema)
	switch {
	case s.DraftVersion >= 2020:
		n.prefixItems = g.list(s.PrefixItems)
		n.items = g.node(s.Items2020)
	case isSchema:
		n.items = g.node(all)
	default:
		prefix, _ := s.Items.([]*jsonschema.Schema)
		n.prefixItems = g.list(prefix)
		n.items = g.either(s.AdditionalItems)
		n.itemsKeyword = "additionalItems"
	}
	n.contains = g.node(s.Contains)
	n.unevaluatedItems = g.node(s.UnevaluatedItems)
}
