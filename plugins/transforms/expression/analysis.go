//go:build !slim

package expression

import (
	"fmt"
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/interpreter"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/pattern"
	"github.com/trellismq/trellis/sdk/transform"
)

// analysis holds what a checked expression reads, and what its plan needs in order to meter it.
type analysis struct {
	language *language
	tree     *ast.AST
	reads    transform.Parts
	patterns map[int64]*pattern.Pattern // by the ID of a call of matches
	metered  map[int64]int              // the fixed cost of loop conditions and computed keys, by ID
	lease    *budget.Lease              // pays for the patterns
	folded   int                        // see pattern.FoldedRanges
	memory   int                        // of the tree's nodes and their steps in the plan, in bytes
	err      error                      // the first mistake
}

func analyze(l *language, tree *ast.AST, lease *budget.Lease) (*analysis, error) {
	a := &analysis{
		language: l, tree: tree, lease: lease, patterns: map[int64]*pattern.Pattern{}, metered: map[int64]int{},
	}
	ast.PostOrderVisit(tree.Expr(), ast.NewExprVisitor(a.visit))
	return a, a.err
}

func (a *analysis) fail(at ast.Expr, reason string) {
	if a.err == nil {
		location := a.tree.SourceInfo().GetStartLocation(at.ID())
		a.err = &Error{max(location.Line(), 1), max(location.Column(), 0) + 1, shortLine(reason)}
	}
}

func (a *analysis) visit(e ast.Expr) {
	if e.Kind() == ast.LiteralKind {
		a.memory += memoryPerLiteral
	} else {
		a.memory += memoryPerNode
	}
	switch e.Kind() {
	case ast.IdentKind:
		a.reads |= variables[strings.TrimPrefix(e.AsIdent(), ".")]
	case ast.SelectKind:
		selection := e.AsSelect()
		if selection.Operand().AsIdent() == "publisher" && !slices.Contains(publisherFields, selection.FieldName()) {
			a.fail(e, fmt.Sprintf("publisher has no field %q, only %s",
				selection.FieldName(), strings.Join(publisherFields, ", ")))
		}
	case ast.StructKind:
		a.fail(e, "Protobuf messages are not supported")
	case ast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			a.meterKey(entry.AsMapEntry().Key())
		}
	case ast.ComprehensionKind:
		loop := e.AsComprehension()
		a.metered[loop.LoopCondition().ID()] = countNodes(loop.LoopStep())
	case ast.CallKind:
		args := e.AsCall().Args()
		switch e.AsCall().FunctionName() {
		case operators.Index, operators.OptIndex:
			a.meterKey(args[1])
		case overloads.Matches:
			a.compilePattern(e.ID(), args[len(args)-1])
		}
	}
}

// meterKey charges for a computed key, which is hashed without a call. The step also refuses bytes.
func (a *analysis) meterKey(key ast.Expr) {
	if _, isBytes := key.AsLiteral().(types.Bytes); isBytes || key.Kind() != ast.LiteralKind {
		a.metered[key.ID()] = 0
	}
}

func countNodes(e ast.Expr) int {
	n := 0
	ast.PostOrderVisit(e, ast.NewExprVisitor(func(e ast.Expr) {
		n++
		if text, ok := e.AsLiteral().(types.String); ok {
			n += len(text) / bytesPerUnit
		}
	}))
	return n
}

// compilePattern requires a literal, so that a message cannot make the server compile a pattern.
func (a *analysis) compilePattern(call int64, argument ast.Expr) {
	source, ok := argument.AsLiteral().(types.String)
	if !ok {
		a.fail(argument, "the pattern of matches must be a string literal")
		return
	}
	if a.err != nil {
		return
	}
	a.folded += pattern.FoldedRanges(string(source))
	if a.lease.MayRefuse() && a.folded > pattern.MaxFoldedRanges {
		a.err = pattern.ErrFoldedRanges
		return
	}
	compiled, err := pattern.Compile(string(source), a.lease)
	if budget.IsRefusal(err) {
		a.err = err
		return
	}
	if err != nil {
		a.fail(argument, err.Error())
		return
	}
	size := compiled.Size
	for _, other := range a.patterns {
		size += other.Size
	}
	if size > pattern.MaxSize {
		a.fail(argument, fmt.Sprintf("the patterns together expand to more than %d instructions", pattern.MaxSize))
	}
	a.patterns[call] = compiled
}

// decorate replaces the steps of a plan that have a cost with metered ones.
func (a *analysis) decorate(step interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	if original, ok := step.(interpreter.InterpretableCall); ok && !unmetered[original.Function()] {
		replacement, err := a.newCall(original)
		if err != nil {
			return nil, err
		}
		step = replacement
	}
	if cost, ok := a.metered[step.ID()]; ok {
		delete(a.metered, step.ID()) // the planner may decorate a wrapper of this step under the same ID
		step = &meteredStep{step, cost}
	}
	return step, nil
}
