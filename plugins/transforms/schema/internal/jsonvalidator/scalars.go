package jsonvalidator

import (
	"cmp"
	"math/big"
	"time"
	"unicode/utf8"

	"github.com/trellismq/trellis/internal/base/pattern"
	"github.com/trellismq/trellis/plugins/transforms/schema/internal/jspattern"
	"github.com/trellismq/trellis/sdk/jsonindex"
)

// Costs, in the units of walker.charge.
const (
	bytesPerUnit    = 64  // of a string that is read
	stepsPerUnit    = 32  // of a pattern's program
	heavyNumberCost = 200 // of exact arithmetic on a number above plainMagnitude
	regexByteCost   = 8   // of parsing one byte for the format "regex"
)

// identity checks the keywords after whose failure the library checks no others.
func (w *walker) identity(n *node, v jsonindex.Value) verdict {
	kind := v.Kind()
	if kind == jsonindex.Number && w.heavyNumbers > 0 && magnitude(v.Raw()) > plainMagnitude {
		w.charge(heavyNumberCost)
	}
	if w.unevaluated {
		w.charge(v.Len() / 4) // the library lists the members or elements for each subschema
	}
	switch format := n.schema.Format; {
	case n.kinds&(1<<kind) == 0 && !(n.integers && kind == jsonindex.Number && isInteger(v)):
		return w.check(false, "type", v)
	case n.constant != nil && !w.among(n.constant, v):
		return w.check(false, "const", v)
	case n.enum != nil && !w.among(n.enum, v):
		return w.check(false, "enum", v)
	case format != nil && kind == jsonindex.String:
		w.charge(1 + len(v.Raw())/8)
		if format.Name == "regex" {
			w.charge(min(len(v.Raw()), pattern.MaxLength) * regexByteCost)
		}
		return w.check(format.Validate(string(v.Text())) == nil, "format", v)
	}
	return valid
}

func isInteger(number jsonindex.Value) bool {
	_, ok := number.Int()
	return ok || rational(string(number.Raw())).IsInt()
}

func (w *walker) among(set *valueSet, v jsonindex.Value) bool {
	if v.Kind() == jsonindex.String {
		w.charge(len(v.Raw()) / bytesPerUnit)
		w.libraryCost += int64(len(set.strings)) * int64(len(v.Raw())) / (64 * bytesPerUnit)
		return set.strings[string(v.Text())]
	}
	if len(set.others) == 0 {
		return false
	}
	w.libraryCost += int64(set.cost) * int64(1+w.heavyCost(v))
	return set.others[w.key(v)]
}

// heavyCost bounds the cost of the heavy numbers in v.
func (w *walker) heavyCost(v jsonindex.Value) int {
	return min(w.heavyNumbers, v.Count()) * heavyNumberCost
}

// key returns the result of appendKey for v.
func (w *walker) key(v jsonindex.Value) string {
	w.charge(v.Count() + len(v.Raw())/bytesPerUnit + w.heavyCost(v))
	return string(appendKey(nil, decode(v)))
}

func (w *walker) text(n *node, v jsonindex.Value) verdict {
	s := n.schema
	if s.MinLength == nil && s.MaxLength == nil && n.pattern == nil {
		w.libraryCost += int64(len(v.Raw()) / (8 * bytesPerUnit)) // it copies the string
		return valid
	}
	w.charge(len(v.Raw()) / bytesPerUnit)
	text := v.Text()
	length := utf8.RuneCount(text)
	return min(
		w.check(s.MinLength == nil || length >= *s.MinLength, "minLength", v),
		w.check(s.MaxLength == nil || length <= *s.MaxLength, "maxLength", v),
		w.check(n.pattern == nil || w.matches(n.pattern, text), "pattern", v),
	)
}

func (w *walker) matches(p *jspattern.Pattern, text []byte) bool {
	w.charge(int(min(1+int64(len(text))*int64(p.Size)/stepsPerUnit, int64(w.limit)+1)))
	if !p.Backtracks() {
		return mustMatch(p, text)
	}
	if w.backtracking < 0 {
		panic(jspattern.ErrLimit)
	}
	began := time.Now()
	matches := mustMatch(p, text)
	w.backtracking -= time.Since(began)
	return matches
}

// mustMatch ends the validation if a match has no verdict. Under "not", a mismatch would accept the payload.
func mustMatch(p *jspattern.Pattern, text []byte) bool {
	matches, err := p.Match(text)
	if err != nil {
		panic(err)
	}
	return matches
}

func (w *walker) number(n *node, v jsonindex.Value) verdict {
	result := valid
	for i := range n.bounds {
		b := &n.bounds[i]
		order := w.compare(v, b)
		result = min(result, w.check(order == b.sign || order == 0 && b.inclusive, b.keyword, v))
	}
	if divisor := n.schema.MultipleOf; divisor != nil {
		result = min(result, w.check(w.divides(divisor, v), "multipleOf", v))
	}
	return result
}

// compare compares a number with a bound. Rounding keeps the order, so exact arithmetic is needed only if both round to
// the same float64.
func (w *walker) compare(number jsonindex.Value, b *bound) int {
	if n, ok := number.Int(); ok && b.integer {
		return cmp.Compare(n, b.exact.Num().Int64())
	}
	w.libraryCost += int64(ratCost(b.exact))
	if order := cmp.Compare(number.Float(), b.nearest); order != 0 {
		return order
	}
	w.charge(ratCost(b.exact))
	return rational(string(number.Raw())).Cmp(b.exact)
}

func (w *walker) divides(divisor *big.Rat, number jsonindex.Value) bool {
	if n, ok := number.Int(); ok && isInt64(divisor) {
		return n%divisor.Num().Int64() == 0 // the metaschema requires a divisor above 0
	}
	w.charge(ratCost(divisor))
	return new(big.Rat).Quo(rational(string(number.Raw())), divisor).IsInt()
}

// ratCost is the cost of one exact operation with a number of the schema.
func ratCost(r *big.Rat) int { return 1 + (r.Num().BitLen()+r.Denom().BitLen())/32 }
