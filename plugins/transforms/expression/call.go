//go:build !slim

package expression

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common/functions"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"

	"github.com/trellismq/trellis/internal/base/pattern"
)

// unmetered lists the functions that take constant time or do not evaluate all their arguments. The library runs them.
var unmetered = map[string]bool{
	operators.NotStrictlyFalse: true,
	operators.LogicalNot:       true,
	overloads.TypeConvertDyn:   true,
	"or":                       true,
	"orValue":                  true,
}

// call is a function call that is charged before it runs. It dispatches on the types of its arguments.
type call struct {
	id         int64
	name       string
	args       []interpreter.InterpretableV2
	function   *functions.Overload
	method     func(s *Scope, args []ref.Val) ref.Val // replaces function if it is not nil
	surcharge  func(args []ref.Val) int64             // may be nil
	arithmetic bool
}

func (a *analysis) newCall(original interpreter.InterpretableCall) (*call, error) {
	c := &call{id: original.ID(), name: original.Function(), args: original.Args()}
	c.function = a.language.functions[c.name]
	c.surcharge = surcharge(c.name, len(c.args))
	switch c.name {
	case operators.Equals:
		c.function = &functions.Overload{Binary: func(a, b ref.Val) ref.Val { return types.Bool(equal(a, b)) }}
	case operators.NotEquals:
		c.function = &functions.Overload{Binary: func(a, b ref.Val) ref.Val { return types.Bool(!equal(a, b)) }}
	case operators.In:
		c.function = &functions.Overload{Binary: contains}
	case operators.Add, operators.Subtract, operators.Multiply, operators.Divide:
		c.arithmetic = true
	case overloads.Matches:
		c.usePattern(a.patterns[c.id])
	case withFunction:
		c.method = (*Scope).with
	case withoutFunction:
		c.method = (*Scope).without
	}
	if c.function == nil && c.method == nil {
		return nil, fmt.Errorf("the function %s is not supported", c.name)
	}
	return c, nil
}

func (c *call) usePattern(p *pattern.Pattern) {
	c.surcharge = func(args []ref.Val) int64 { return (1 + length(args[0])) * int64(p.Size) / 4 }
	c.function = &functions.Overload{
		OperandTrait: traits.MatcherType,
		Binary:       func(text, _ ref.Val) ref.Val { return types.Bool(p.MatchString(string(text.(types.String)))) },
	}
}

func (c *call) ID() int64 { return c.id }

func (c *call) Eval(vars interpreter.Activation) ref.Val {
	return interpreter.EvalActivation(vars, c.Exec)
}

func (c *call) Exec(frame *interpreter.ExecutionFrame) ref.Val {
	s := scopeOf(frame)
	base := len(s.stack)
	result := c.run(s, frame)
	clear(s.stack[base:])
	s.stack = s.stack[:base]
	if types.IsError(result) {
		s.charge(errorCost)
	}
	return result
}

// run pushes the arguments on the scope's stack, charges for them, and calls the function.
func (c *call) run(s *Scope, frame *interpreter.ExecutionFrame) ref.Val {
	for _, step := range c.args {
		arg := step.Exec(frame)
		if types.IsError(arg) {
			return arg
		}
		if list, ok := arg.(*array); ok && c.name == overloads.Size {
			return list.Size()
		}
		s.chargeValue(arg)
		s.stack = append(s.stack, arg)
	}
	args := s.stack[len(s.stack)-len(c.args):]
	if c.surcharge != nil {
		s.charge(c.surcharge(args))
	}
	if failure := c.adapt(args); failure != nil {
		return failure
	}
	if c.arithmetic {
		promote(args)
	}
	result := c.invoke(s, args)
	if failure, ok := result.(*types.Err); ok && strings.HasPrefix(failure.String(), "no such overload") {
		return c.mismatch(args)
	}
	return result
}

// adapt converts the arguments for the library. It returns an error if the function would silently alter one.
func (c *call) adapt(args []ref.Val) ref.Val {
	switch c.name {
	case "charAt", "substring", "lowerAscii", "upperAscii", "reverse", "strings.quote":
		if text, _ := args[0].(types.String); !utf8.ValidString(string(text)) {
			return types.NewErr("%s: %v", c.name, errNotUTF8)
		}
	case "format":
		format, _ := args[0].(types.String)
		if list, ok := args[1].(traits.Lister); ok {
			args[1] = formatArguments(format, list)
		}
	case overloads.TypeConvertInt, overloads.TypeConvertUint:
		if n, ok := args[0].(*number); ok {
			args[0] = n.integer()
		}
		if types.IsError(args[0]) {
			return args[0]
		}
	}
	convertNumbers(c.name, args)
	return nil
}

func (c *call) invoke(s *Scope, args []ref.Val) ref.Val {
	switch f := c.function; {
	case c.method != nil:
		return c.method(s, args)
	case f.OperandTrait != 0 && !args[0].Type().HasTrait(f.OperandTrait):
	case len(args) == 1 && f.Unary != nil:
		return f.Unary(args[0])
	case len(args) == 2 && f.Binary != nil:
		return f.Binary(args[0], args[1])
	case f.Function != nil:
		return f.Function(args...)
	}
	return types.NoSuchOverloadErr()
}

// mismatch names the types that the function does not accept.
func (c *call) mismatch(args []ref.Val) ref.Val {
	name, isOperator := operators.FindReverse(c.name)
	if !isOperator {
		name = c.name
	}
	names := make([]string, len(args))
	for i, arg := range args {
		names[i] = arg.Type().TypeName()
	}
	return types.NewErr("no such overload: '%s' applied to (%s)", name, strings.Join(names, ", "))
}

// promote converts an int to a double if the other operand is one. JSON has one type of number, so json.price * 1.2
// must work for 10 as it does for 10.5.
func promote(args []ref.Val) {
	for i, arg := range args {
		n, isInt := arg.(types.Int)
		if _, isDouble := args[1-i].(types.Double); isInt && isDouble {
			args[i] = types.Double(n)
		}
	}
}
