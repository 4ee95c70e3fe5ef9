//go:build !slim

package expression

import (
	"strings"

	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"
)

const (
	// The limit for a message is baseLimit, and limitPerByte for each of its bytes, up to CostLimit.
	baseLimit    = 100_000
	limitPerByte = 32

	bytesPerUnit = 16
	// timeZoneCost is the cost of loading a time zone, which the library does on every call.
	timeZoneCost = 2000
	// errorCost is the cost of a failed call, whose error an operator such as || may discard.
	errorCost = 20
)

// charge adds to the cost of the current message, and panics past the limit. Scope.Test and Scope.Append recover.
func (s *Scope) charge(units int64) {
	s.cost += units
	if s.cost > s.limit {
		panic(interpreter.EvalCancelledError{Cause: interpreter.CostLimitExceeded})
	}
}

func (s *Scope) chargeBytes(n int) { s.charge(1 + int64(n/bytesPerUnit)) }

// chargeValue charges for one pass over all of v.
func (s *Scope) chargeValue(v ref.Val) {
	switch v := v.(type) {
	case types.Bool, types.Int, types.Double:
		s.charge(1)
	case *number:
		s.chargeBytes(len(v.raw))
	case types.String:
		s.chargeBytes(len(v))
	case types.Bytes:
		s.chargeBytes(len(v))
	case *object: // it charges as it is read
		s.charge(1)
	case traits.MutableLister: // the result of a macro, which grows in place
		s.charge(1)
	case *types.Optional:
		s.charge(1)
		if v.HasValue() {
			s.chargeValue(v.GetValue())
		}
	case traits.Iterable:
		s.charge(2)
		entries, isMap := v.(traits.Mapper)
		for i := v.Iterator(); i.HasNext() == types.True; {
			element := i.Next()
			s.chargeValue(element)
			if isMap {
				s.chargeValue(entries.Get(element))
			}
		}
	default:
		s.charge(1)
	}
}

// surcharge returns the function that computes what a call costs beyond one pass over its arguments, or nil.
func surcharge(function string, arguments int) func(args []ref.Val) int64 {
	switch function {
	case overloads.Contains:
		return func(args []ref.Val) int64 { return length(args[0]) * length(args[1]) / (64 * bytesPerUnit) }
	case "indexOf", "lastIndexOf":
		return func(args []ref.Val) int64 { return length(args[0]) * (8 + length(args[1])) / (2 * bytesPerUnit) }
	case "replace":
		return func(args []ref.Val) int64 { return occurrences(args) * (1 + length(args[2])/bytesPerUnit) }
	case "split":
		return occurrences
	case "join":
		return func(args []ref.Val) int64 { return length(args[0]) * length(args[len(args)-1]) / bytesPerUnit }
	case "charAt", "substring", "lowerAscii", "upperAscii", "reverse", "format", "strings.quote":
		return func(args []ref.Val) int64 { return length(args[0]) / 4 } // they convert the text to runes
	}
	if function == operators.In { // a number is parsed again for each element that is close to it
		return func(args []ref.Val) int64 {
			if n, ok := args[0].(*number); ok {
				return length(args[1]) * int64(len(n.raw)/bytesPerUnit)
			}
			return 0
		}
	}
	if function == overloads.TypeConvertDouble {
		return func(args []ref.Val) int64 {
			text, _ := args[0].(types.String)
			return floatCost([]byte(text))
		}
	}
	if strings.HasPrefix(function, "get") && arguments == 2 {
		return func([]ref.Val) int64 { return timeZoneCost }
	}
	return nil
}

// length returns the bytes of a string or the elements of a list, and 0 for other values.
func length(v ref.Val) int64 {
	switch v := v.(type) {
	case types.String:
		return int64(len(v))
	case traits.Lister:
		n, _ := v.Size().(types.Int)
		return int64(n)
	}
	return 0
}

// occurrences counts the second argument in the first.
func occurrences(args []ref.Val) int64 {
	text, _ := args[0].(types.String)
	part, _ := args[1].(types.String)
	return int64(strings.Count(string(text), string(part)))
}

// meteredStep charges a fixed cost and the size of its result, which is a key or a loop condition.
type meteredStep struct {
	interpreter.InterpretableV2
	cost int
}

func (m *meteredStep) Exec(frame *interpreter.ExecutionFrame) ref.Val {
	result := m.InterpretableV2.Exec(frame)
	s := scopeOf(frame)
	s.charge(int64(m.cost))
	s.chargeValue(result)
	return keyOf(result)
}

func (m *meteredStep) Eval(vars interpreter.Activation) ref.Val {
	return interpreter.EvalActivation(vars, m.Exec)
}
