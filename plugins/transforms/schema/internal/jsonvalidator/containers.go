package jsonvalidator

import (
	"github.com/trellismq/trellis/sdk/jsonindex"
)

func (w *walker) object(n *node, v jsonindex.Value) verdict {
	s := n.schema
	result := min(
		w.check(s.MinProperties == nil || v.Len() >= *s.MinProperties, "minProperties", v),
		w.check(s.MaxProperties == nil || v.Len() <= *s.MaxProperties, "maxProperties", v),
	)
	required := 0
	scanned := 0
	for key, value := range v.Members() {
		name := key.Text()
		scanned += len(name) + 16
		matched := false
		if p := n.properties[string(name)]; p != nil {
			if p.required {
				required++
			}
			if p.schema != nil {
				matched = true
				result = min(result, w.apply("properties", p.schema, value))
			}
			if p.dependentNames != nil || p.dependentSchema != nil {
				result = min(result, w.dependents(p, v))
			}
		}
		for _, p := range n.patterns {
			if w.matches(p.pattern, name) {
				matched = true
				result = min(result, w.apply("patternProperties", p.schema, value))
			}
		}
		if !matched && n.additional != nil {
			result = min(result, w.apply("additionalProperties", n.additional, value))
		}
		if n.propertyNames != nil {
			result = min(result, w.propertyName(n.propertyNames, key, value))
		}
		if !matched && s.AdditionalProperties == nil && n.unevaluatedProperties != nil {
			result = min(result, w.perhaps(n.unevaluatedProperties, value))
		}
	}
	w.charge(scanned / bytesPerUnit)
	return min(result, w.check(required == n.required, "required", v))
}

// dependents checks what the presence of a member requires of its object.
func (w *walker) dependents(p *property, object jsonindex.Value) verdict {
	result := valid
	for _, name := range p.dependentNames {
		result = min(result, w.check(w.has(object, name), "dependentRequired", object))
	}
	for _, schema := range p.dependentSchema {
		result = min(result, w.apply("dependentSchemas", schema, object))
	}
	return result
}

func (w *walker) has(object jsonindex.Value, name string) bool {
	found := false
	scanned := 0
	for key := range object.Members() {
		scanned += len(key.Raw())
		found = found || string(key.Text()) == name
	}
	w.charge(1 + scanned/bytesPerUnit)
	return found
}

// propertyName applies a subschema to a member's name, in a new dynamic scope as the library does.
func (w *walker) propertyName(n *node, name, value jsonindex.Value) verdict {
	outer := w.scope
	w.scope = len(w.stack)
	result := w.try(n, name)
	w.scope = outer
	if result == invalid {
		return w.check(false, "propertyNames", value)
	}
	return result
}

// perhaps applies a subschema that holds only if no other keyword has evaluated v, which the walk does not track.
func (w *walker) perhaps(n *node, v jsonindex.Value) verdict { return max(w.try(n, v), undecided) }

func (w *walker) array(n *node, v jsonindex.Value) verdict {
	s := n.schema
	result := min(
		w.check(s.MinItems == nil || v.Len() >= *s.MinItems, "minItems", v),
		w.check(s.MaxItems == nil || v.Len() <= *s.MaxItems, "maxItems", v),
		w.check(!s.UniqueItems || v.Len() < 2 || w.unique(v), "uniqueItems", v),
	)
	w.charge(v.Len() / 32)
	var contained tally
	i := 0
	for element := range v.Elements() {
		switch {
		case i < len(n.prefixItems):
			result = min(result, w.apply("prefixItems", n.prefixItems[i], element))
		case n.items != nil:
			result = min(result, w.apply(n.itemsKeyword, n.items, element))
		case n.unevaluatedItems != nil:
			result = min(result, w.perhaps(n.unevaluatedItems, element))
		}
		if n.contains != nil {
			contained[w.try(n.contains, element)]++
		}
		i++
	}
	if n.contains != nil {
		least, most := 1, v.Len()
		if s.MinContains != nil {
			least = *s.MinContains
		}
		if s.MaxContains != nil {
			most = *s.MaxContains
		}
		result = min(result, w.between(contained, least, most, "contains", v))
	}
	return result
}

func (w *walker) unique(array jsonindex.Value) bool {
	// The library compares all pairs of a short array. In a long one it compares those with equal hashes, which is easy
	// to arrange for arrays and objects.
	const shortArray = 20
	pairs := 0
	if array.Len() <= shortArray || array.Count() > array.Len()+1 {
		pairs = array.Len() / 2
	}
	w.libraryCost += int64(pairs) * int64(array.Count()+w.heavyCost(array)) / 4

	seen := make(map[string]bool, array.Len())
	for element := range array.Elements() {
		seen[w.key(element)] = true
	}
	return len(seen) == array.Len()
}
