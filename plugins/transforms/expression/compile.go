//go:build !slim

package expression

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/functions"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/ext"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/transform"
)

// maxNesting limits the depth of an expression's syntax.
const maxNesting = 64

// The memory of a program without its patterns, in bytes. The tests compare it with the heap.
const (
	baseMemory       = 1 << 10
	memoryPerNode    = 448
	memoryPerLiteral = 256
	memoryPerByte    = 4
	// scratchPerByte is reserved during a compilation, while the number of nodes is unknown.
	scratchPerByte = 512
)

// Program is a compiled expression.
type Program struct {
	plan    cel.Program
	literal ref.Val // the result, if the expression is a literal; otherwise nil
	result  resultKind
	reads   transform.Parts
}

// Reads returns the parts of a message that the program may read, out of Subject, Header, Payload and Publisher.
func (p *Program) Reads() transform.Parts { return p.reads }

// variables maps each variable to the part of the message that it shows.
var variables = map[string]transform.Parts{
	"subject":   transform.Subject,
	"tokens":    transform.Subject,
	"header":    transform.Header,
	"json":      transform.Payload,
	"publisher": transform.Publisher,
}

// language is the CEL environment and the implementation of each of its functions.
type language struct {
	*cel.Env
	functions map[string]*functions.Overload
}

// loadLanguage builds the language on first use, so that it does not slow down the start of the server.
var loadLanguage = sync.OnceValues(func() (*language, error) {
	env, err := cel.NewEnv(append(objectFunctions(),
		cel.Variable("subject", cel.StringType),
		cel.Variable("tokens", cel.ListType(cel.StringType)),
		cel.Variable("header", cel.MapType(cel.StringType, cel.StringType)),
		cel.Variable("json", cel.DynType),
		cel.Variable("publisher", cel.MapType(cel.StringType, cel.DynType)),
		cel.OptionalTypes(cel.OptionalTypesVersion(1)),
		ext.Strings(),
		cel.CrossTypeNumericComparisons(true),
		cel.ParserRecursionLimit(maxNesting),
		cel.ASTValidators(cel.ValidateDurationLiterals(), cel.ValidateTimestampLiterals()),
	)...)
	if err != nil {
		return nil, err
	}
	l := &language{env, map[string]*functions.Overload{}}
	for name, declaration := range env.Functions() {
		bindings, err := declaration.Bindings()
		if err != nil {
			return nil, err
		}
		for _, binding := range bindings {
			if binding.Operator == name { // the binding that dispatches on the types of its arguments
				l.functions[name] = binding
			}
		}
	}
	return l, nil
})

func compile(source string, result resultKind, lease *budget.Lease) (*Program, error) {
	if len(source) > MaxLength {
		return nil, &Error{1, MaxLength + 1, fmt.Sprintf("the expression is longer than %d bytes", MaxLength)}
	}
	l, err := loadLanguage()
	if err != nil {
		return nil, err
	}
	scratch := baseMemory + int64(len(source))*scratchPerByte
	err = lease.Take(scratch)
	if err != nil {
		return nil, err
	}
	tree, issues := l.Parse(source)
	if len(issues.Errors()) > 0 {
		return nil, firstIssue(issues)
	}
	eraseLoopTypes(tree.NativeRep())
	tree, issues = l.Check(tree)
	if len(issues.Errors()) > 0 {
		return nil, firstIssue(issues)
	}
	if want := result.mismatch(tree.OutputType()); want != "" {
		return nil, &Error{1, 1, fmt.Sprintf("the result is of type %s, want %s", tree.OutputType(), want)}
	}
	a, err := analyze(l, tree.NativeRep(), lease)
	if err != nil {
		return nil, err
	}
	plan, err := l.Program(tree, cel.CustomDecoratorV2(a.decorate))
	if err != nil {
		return nil, &Error{1, 1, err.Error()}
	}
	kept := baseMemory + len(source)*memoryPerByte + a.memory
	lease.Return(scratch - int64(kept))
	return &Program{plan, tree.NativeRep().Expr().AsLiteral(), result, a.reads}, nil
}

func firstIssue(issues *cel.Issues) *Error {
	first := slices.MinFunc(issues.Errors(), func(a, b *cel.Error) int {
		return cmp.Or(a.Location.Line()-b.Location.Line(), a.Location.Column()-b.Location.Column())
	})
	reason := strings.TrimSuffix(first.Message, " (in container '')")
	return &Error{max(first.Location.Line(), 1), max(first.Location.Column(), 0) + 1, shortLine(reason)}
}

// mismatch describes the wanted type if a result of type t can never be used. Otherwise it returns "".
func (k resultKind) mismatch(t *cel.Type) string {
	switch kind := t.Kind(); {
	case kind == types.DynKind:
	case k == conditionResult && kind != types.BoolKind:
		return "bool"
	case kind == types.OpaqueKind || kind == types.TypeKind:
		return "a value"
	case k == textResult && (kind == types.ListKind || kind == types.MapKind || kind == types.NullTypeKind):
		return "string"
	}
	return ""
}

// eraseLoopTypes makes the variables of macros dynamic. Otherwise each macro of a chain such as
// [1].map(a, {a: a}).map(b, {b: b}) could double the size of a type, and the checker's time with it.
func eraseLoopTypes(tree *ast.AST) {
	factory := ast.NewExprFactory()
	id := ast.MaxID(tree)
	erase := func(e ast.Expr) {
		id++
		inner := factory.NewUnspecifiedExpr(id)
		inner.SetKindCase(e)
		if offsets, ok := tree.SourceInfo().GetOffsetRange(e.ID()); ok {
			tree.SourceInfo().SetOffsetRange(id, offsets)
		}
		e.SetKindCase(factory.NewCall(e.ID(), overloads.TypeConvertDyn, inner))
	}
	ast.PostOrderVisit(tree.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		if e.Kind() != ast.ComprehensionKind {
			return
		}
		loop := e.AsComprehension()
		erase(loop.IterRange())
		if loop.AccuInit().Kind() == ast.CallKind { // optMap binds its variable here
			erase(loop.AccuInit())
		}
	}))
}
