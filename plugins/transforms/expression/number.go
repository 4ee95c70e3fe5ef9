//go:build !slim

package expression

import (
	"cmp"
	"math"
	"regexp"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// number is a JSON number that is not an int. It is a double in arithmetic, but is passed on, converted and compared
// with the digits that it was written with.
type number struct {
	types.Double
	raw []byte
}

// rounded reports whether the double's own digits have another value than the written ones.
func (n *number) rounded() bool {
	f := float64(n.Double)
	return math.IsInf(f, 0) || parseDecimal(string(n.raw)) != parseDecimal(strconv.FormatFloat(f, 'e', -1, 64))
}

// Value hides a rounded double from the library, so that a function that finds it inside a list or map fails.
func (n *number) Value() any {
	if n.rounded() {
		return n
	}
	return n.Double.Value()
}

// integer returns the number without its fraction, as an int or uint.
func (n *number) integer() ref.Val {
	const longest = 20 // digits of a uint
	d := parseDecimal(string(n.raw))
	if d.exponent <= longest {
		whole := "0" + (d.digits + strings.Repeat("0", longest))[:max(d.exponent, 0)]
		if d.sign < 0 {
			whole = "-" + whole
		}
		if i, err := strconv.ParseInt(whole, 10, 64); err == nil {
			return types.Int(i)
		}
		if u, err := strconv.ParseUint(whole, 10, 64); err == nil {
			return types.Uint(u)
		}
	}
	return types.NewErr("integer overflow")
}

// decimal is sign × 0.digits × 10^exponent, without leading or trailing zeros in digits.
type decimal struct {
	sign     int
	exponent int64
	digits   string
}

// parseDecimal reads a valid JSON number.
func parseDecimal(text string) decimal {
	text, negative := strings.CutPrefix(text, "-")
	mantissa, power, _ := strings.Cut(strings.ToLower(text), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	if digits == "" {
		return decimal{}
	}
	exponent, _ := strconv.ParseInt(power, 10, 60) // 0 if there is none, and saturated if it is too large
	d := decimal{1, exponent + int64(len(digits)-len(fraction)), strings.TrimRight(digits, "0")}
	if negative {
		d.sign = -1
	}
	return d
}

func (d decimal) compare(other decimal) int {
	magnitude := cmp.Or(cmp.Compare(d.exponent, other.exponent), strings.Compare(d.digits, other.digits))
	return cmp.Or(cmp.Compare(d.sign, other.sign), d.sign*magnitude)
}

// decimalOf returns the value of a number that has exact digits, which a computed double has not.
func decimalOf(v ref.Val) (decimal, bool) {
	switch v := v.(type) {
	case *number:
		return parseDecimal(string(v.raw)), true
	case types.Int:
		return parseDecimal(strconv.FormatInt(int64(v), 10)), true
	case types.Uint:
		return parseDecimal(strconv.FormatUint(uint64(v), 10)), true
	}
	return decimal{}, false
}

func isNumber(v ref.Val) bool {
	_, ok := v.(*number)
	return ok
}

// approximate replaces a number with its double.
func approximate(v ref.Val) ref.Val {
	if n, ok := v.(*number); ok {
		return n.Double
	}
	return v
}

// comparands returns two values of the library that compare as a and b do. One of these is a number.
func comparands(a, b ref.Val) (ref.Val, ref.Val) {
	if types.Equal(approximate(a), approximate(b)) == types.True {
		x, exactA := decimalOf(a)
		y, exactB := decimalOf(b)
		if exactA && exactB {
			return types.Int(x.compare(y)), types.IntZero
		}
	}
	return approximate(a), approximate(b)
}

// convertNumbers replaces the numbers among the arguments of a function with values that the library knows.
func convertNumbers(function string, args []ref.Val) {
	for i, arg := range args {
		n, ok := arg.(*number)
		if !ok {
			continue
		}
		switch function {
		case operators.Equals, operators.NotEquals, operators.In, "optional.of", "optional.ofNonZeroValue":
		case operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals:
			args[0], args[1] = comparands(args[0], args[1])
		case overloads.TypeConvertString:
			args[i] = n.text()
		default:
			args[i] = n.Double
		}
	}
}

// text returns a value that has the number's digits when it is converted to a string.
func (n *number) text() ref.Val {
	if n.rounded() {
		return types.String(n.raw)
	}
	return n.Double
}

var formatClause = regexp.MustCompile(`%(\.\d*)?.`)

// formatArguments prepares the list of a call of format: only the clauses %f and %e may round a number.
func formatArguments(format types.String, list traits.Lister) ref.Val {
	var values []ref.Val
	for i := list.Iterator(); i.HasNext() == types.True; {
		values = append(values, i.Next())
	}
	clauses := formatClause.FindAllString(strings.ReplaceAll(string(format), "%%", ""), len(values))
	for i, clause := range clauses {
		n, ok := values[i].(*number)
		switch verb := clause[len(clause)-1]; {
		case !ok:
		case verb == 'f' || verb == 'e' || !n.rounded():
			values[i] = n.Double
		case verb == 's':
			values[i] = n.text()
		default:
			values[i] = keyOf(n)
		}
	}
	return types.NewRefValList(types.DefaultTypeAdapter, values)
}
