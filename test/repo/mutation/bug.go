package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"strings"
)

// bug is one change of a source file.
type bug struct {
	file                string
	start, end          int // byte offsets of the code that it replaces
	firstLine, lastLine int
	change              string // for the report
	// code returns the replacement, given the name of the bug's switch. It has as many lines as the original.
	code func(on string) string

	id      int
	outcome outcome
}

func (b *bug) overlaps(other *bug) bool {
	return b.file == other.file && b.start < other.end && other.start < b.end
}

// choose draws up to n bugs that do not overlap. The choice in one package does not depend on the other packages.
func choose(possible []*bug, n int, seed uint64, importPath string) (chosen []*bug) {
	name := fnv.New64a()
	name.Write([]byte(importPath))
	for _, i := range rand.New(rand.NewPCG(seed, name.Sum64())).Perm(len(possible)) {
		if len(chosen) < n && !slices.ContainsFunc(chosen, possible[i].overlaps) {
			chosen = append(chosen, possible[i])
		}
	}
	return chosen
}

// possibleBugs returns every bug that could be planted in the functions of a file.
func possibleBugs(path string, source []byte) ([]*bug, error) {
	f := finder{path: path, source: source, positions: token.NewFileSet()}
	file, err := parser.ParseFile(f.positions, path, source, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil || ast.IsGenerated(file) {
		return nil, err
	}
	ast.Inspect(file, f.visit)
	return f.bugs, nil
}

type finder struct {
	path      string
	source    []byte
	positions *token.FileSet
	bugs      []*bug
}

func (f *finder) visit(node ast.Node) (descend bool) {
	switch n := node.(type) {
	case *ast.GenDecl, *ast.ArrayType: // their expressions may have to be constant
		return false
	case *ast.IfStmt:
		f.negate(n.Cond)
	case *ast.SwitchStmt:
		f.negateCases(n)
	case *ast.BinaryExpr:
		f.changeOperation(n)
	case *ast.ReturnStmt:
		f.invertConstants(n.Results)
	case *ast.BlockStmt:
		f.removeEach(n.List)
	case *ast.CaseClause:
		f.removeEach(n.Body)
	case *ast.CommClause:
		f.removeEach(n.Body)
	}
	return true
}

func (f *finder) text(n ast.Node) string {
	return string(f.source[f.positions.Position(n.Pos()).Offset:f.positions.Position(n.End()).Offset])
}

func (f *finder) add(n ast.Node, change string, code func(on string) string) {
	start, end := f.positions.Position(n.Pos()), f.positions.Position(n.End())
	f.bugs = append(f.bugs, &bug{
		file: f.path, start: start.Offset, end: end.Offset, firstLine: start.Line, lastLine: end.Line, code: code,
		change: fmt.Sprintf("%s: %.120s", change, strings.Join(strings.Fields(f.text(n)), " ")),
	})
}

func (f *finder) negate(condition ast.Expr) {
	f.add(condition, "negated", func(on string) string { return fmt.Sprintf("(%s) != %s", f.text(condition), on) })
}

func (f *finder) negateCases(s *ast.SwitchStmt) {
	if s.Tag != nil {
		return
	}
	for _, clause := range s.Body.List {
		for _, condition := range clause.(*ast.CaseClause).List {
			f.negate(condition)
		}
	}
}

var movedBoundary = map[token.Token]token.Token{
	token.LSS: token.LEQ, token.LEQ: token.LSS, token.GTR: token.GEQ, token.GEQ: token.GTR,
}

func (f *finder) changeOperation(e *ast.BinaryExpr) {
	left, right := f.text(e.X), f.text(e.Y)
	isOneLine := !strings.Contains(f.text(e), "\n")
	switch moved, compares := movedBoundary[e.Op]; {
	case e.Op == token.LAND:
		f.dropOperands(e, "(%s || %s)")
	case e.Op == token.LOR:
		f.dropOperands(e, "(!%s && (%s))")
	case compares && isOneLine:
		f.add(e, fmt.Sprintf("%s becomes %s", e.Op, moved), func(on string) string {
			return fmt.Sprintf("(%s && %s %s %s || !%[1]s && %[5]s)", on, left, moved, right, f.text(e))
		})
	case (e.Op == token.ADD || e.Op == token.SUB) && (right == "1" || right == "2") && isOneLine:
		f.add(e, fmt.Sprintf("without %s %s", e.Op, right), func(on string) string {
			return fmt.Sprintf("plantedSum(%s, %s, %s%s)", on, left, e.Op, right)
		})
	}
}

// dropOperands takes a format for the switch and the operand. In a chain such as a && b && c, each operand counts once.
func (f *finder) dropOperands(e *ast.BinaryExpr, format string) {
	for _, operand := range []ast.Expr{e.X, e.Y} {
		if inner, ok := operand.(*ast.BinaryExpr); !ok || inner.Op != e.Op {
			f.add(operand, "dropped from "+e.Op.String(), func(on string) string {
				return fmt.Sprintf(format, on, f.text(operand))
			})
		}
	}
}

func (f *finder) invertConstants(results []ast.Expr) {
	for _, result := range results {
		if text := f.text(result); text == "true" || text == "false" {
			f.add(result, "returns the opposite of", func(on string) string { return text + " != " + on })
		}
	}
}

func (f *finder) removeEach(statements []ast.Stmt) {
	for _, s := range statements {
		if f.isRemovable(s) {
			f.add(s, "removed", func(on string) string { return fmt.Sprintf("if !%s { %s }", on, f.text(s)) })
		}
	}
}

// isRemovable reports whether a statement has an effect, and neither declares a name nor may end its function.
func (f *finder) isRemovable(statement ast.Stmt) bool {
	switch s := statement.(type) {
	case *ast.AssignStmt:
		return s.Tok != token.DEFINE
	case *ast.ExprStmt:
		return !strings.HasPrefix(f.text(s), "panic(")
	case *ast.IncDecStmt, *ast.DeferStmt, *ast.GoStmt, *ast.SendStmt:
		return true
	}
	return false
}
