package jsonvalidator

import (
	"time"

	"github.com/trellismq/trellis/sdk/jsonindex"
)

// verdict is the result of the walk for a subschema. The verdict of a conjunction is the least of its parts.
type verdict uint8

const (
	invalid   verdict = iota
	undecided         // only the library can tell
	valid
)

// maxStack limits the subschemas that are applied within each other.
const maxStack = 2048

// walker applies a schema to one payload. It visits every subschema that the library would, also after a failure, so
// that its cost bounds the library's.
type walker struct {
	document jsonindex.Document
	findings
	unevaluated bool

	cost, limit int
	// libraryCost is what only the library may spend. A payload is not refused for it, unless it needs the library.
	libraryCost int64
	// backtracking is the time that is left for the patterns whose steps cannot be counted.
	backtracking time.Duration

	stack []frame
	scope int // index in stack of the outermost schema of the dynamic scope
	fault fault
}

// frame is a subschema that is being applied.
type frame struct {
	node  *node
	value jsonindex.Value
}

// fault is the first failure that makes the payload invalid.
type fault struct {
	keyword string // empty for none
	value   jsonindex.Value
}

// exhausted is the panic with which a walk ends at its limit.
type exhausted struct{}

// charge adds to the cost. A unit is about one subschema applied to one value.
func (w *walker) charge(units int) {
	w.cost += min(units, w.limit+1)
	if w.cost > w.limit {
		panic(exhausted{})
	}
}

// check returns the verdict for a keyword, and records a failure.
func (w *walker) check(holds bool, keyword string, v jsonindex.Value) verdict {
	if holds {
		return valid
	}
	if w.fault.keyword == "" {
		w.fault = fault{keyword, v}
	}
	return invalid
}

// apply applies the subschema of a keyword to v.
func (w *walker) apply(keyword string, n *node, v jsonindex.Value) verdict {
	w.charge(1 + n.cost + len(w.stack)/16)
	if n.schema.Bool != nil {
		return w.check(*n.schema.Bool, keyword, v)
	}
	for i := len(w.stack) - 1; i >= w.scope && w.stack[i].value == v; i-- {
		if w.stack[i].node == n {
			w.charge(len(w.stack) * len(w.stack))
			return w.check(false, "reference cycle", v)
		}
	}
	if len(w.stack) == maxStack {
		panic(exhausted{})
	}
	w.stack = append(w.stack, frame{n, v})
	result := w.keywords(n, v)
	w.stack = w.stack[:len(w.stack)-1]
	return result
}

// try applies a subschema whose failure is not by itself a fault.
func (w *walker) try(n *node, v jsonindex.Value) verdict {
	before := w.fault
	result := w.apply("false", n, v)
	w.fault = before
	return result
}

func (w *walker) keywords(n *node, v jsonindex.Value) verdict {
	if w.identity(n, v) == invalid {
		return invalid
	}
	result := valid
	if n.ref != nil {
		result = w.apply("$ref", n.ref, v)
		if n.schema.DraftVersion < 2019 {
			return result
		}
	}
	switch v.Kind() {
	case jsonindex.Object:
		result = min(result, w.object(n, v))
	case jsonindex.Array:
		result = min(result, w.array(n, v))
	case jsonindex.String:
		result = min(result, w.text(n, v))
	case jsonindex.Number:
		result = min(result, w.number(n, v))
	}
	if n.inPlace {
		result = min(result, w.dynamicRefs(n, v), w.combinations(n, v), w.condition(n, v))
	}
	return result
}

func (w *walker) dynamicRefs(n *node, v jsonindex.Value) verdict {
	result := valid
	if target := n.recursiveRef; target != nil {
		if target.schema.RecursiveAnchor {
			target = w.outermost(target, func(in *node) *node {
				if in.resource.schema.RecursiveAnchor {
					return in
				}
				return nil
			})
		}
		result = w.apply("$recursiveRef", target, v)
	}
	if target := n.dynamicRef; target != nil {
		if anchor := n.schema.DynamicRef.Anchor; anchor != "" && anchor == target.schema.DynamicAnchor {
			target = w.outermost(target, func(in *node) *node { return in.resource.dynamicAnchors[anchor] })
		}
		result = min(result, w.apply("$dynamicRef", target, v))
	}
	return result
}

// outermost returns the first target that resolve finds in the dynamic scope, or else the fallback.
func (w *walker) outermost(fallback *node, resolve func(in *node) *node) *node {
	w.charge(len(w.stack) / 8)
	for _, f := range w.stack[w.scope:] {
		if target := resolve(f.node); target != nil {
			return target
		}
	}
	return fallback
}

// tally counts the verdicts of alternatives.
type tally [valid + 1]int

// between returns the verdict for a keyword that needs between least and most valid alternatives.
func (w *walker) between(t tally, least, most int, keyword string, v jsonindex.Value) verdict {
	certain, possible := t[valid], t[valid]+t[undecided]
	switch {
	case possible < least || certain > most:
		return w.check(false, keyword, v)
	case certain >= least && possible <= most:
		return valid
	}
	return undecided
}

func (w *walker) combinations(n *node, v jsonindex.Value) verdict {
	result := valid
	if n.not != nil {
		var t tally
		t[w.try(n.not, v)]++
		result = w.between(t, 0, 0, "not", v)
	}
	for _, part := range n.allOf {
		result = min(result, w.apply("allOf", part, v))
	}
	if len(n.anyOf) > 0 {
		var t tally
		for _, alternative := range n.anyOf {
			t[w.try(alternative, v)]++
			if t[valid] > 0 && !w.unevaluated {
				break
			}
		}
		result = min(result, w.between(t, 1, len(n.anyOf), "anyOf", v))
	}
	if len(n.oneOf) > 0 {
		var t tally
		for _, alternative := range n.oneOf {
			t[w.try(alternative, v)]++
		}
		result = min(result, w.between(t, 1, 1, "oneOf", v))
	}
	return result
}

func (w *walker) condition(n *node, v jsonindex.Value) verdict {
	if n.when == nil {
		return valid
	}
	switch holds := w.try(n.when, v); {
	case holds == valid && n.then != nil:
		return w.apply("then", n.then, v)
	case holds == invalid && n.otherwise != nil:
		return w.apply("else", n.otherwise, v)
	case holds == undecided:
		for _, branch := range []*node{n.then, n.otherwise} {
			if branch != nil {
				w.try(branch, v)
			}
		}
		return undecided
	}
	return valid
}
