package main

import (
	"go/ast"
	"go/parser"
	"go/printer"
	"go/token"
	"regexp"
	"slices"
	"strings"
)

// declaration is a top-level declaration of a Go file, other than an import.
type declaration struct {
	function string // its name, if it is a function without a receiver
	code     string // without comments and layout
	inTests  bool
}

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)($|[^a-z])`)

func (d declaration) isTest() bool {
	return d.inTests && d.function != "TestMain" && testName.MatchString(d.function)
}

// isBodyOf reports whether test is TestX, and d is the same function or the testX that it passes to vnet.Test.
func (d declaration) isBodyOf(test declaration) bool {
	return d.inTests && test.isTest() && strings.EqualFold(d.function, test.function)
}

func declarations(name string, source []byte) ([]declaration, error) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, string(source), parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	var all []declaration
	for _, node := range file.Decls {
		if group, ok := node.(*ast.GenDecl); ok && group.Tok == token.IMPORT {
			continue
		}
		var code strings.Builder
		if err := printer.Fprint(&code, positions, node); err != nil {
			return nil, err
		}
		d := declaration{code: strings.Join(strings.Fields(code.String()), " "), inTests: isTestFile(name)}
		if function, ok := node.(*ast.FuncDecl); ok && function.Recv == nil {
			d.function = function.Name.Name
		}
		all = append(all, d)
	}
	return all, nil
}

// compare returns what to repeat after the declarations of a package have changed.
func compare(before, after []declaration) target {
	var changed target
	for _, d := range after {
		if slices.Contains(before, d) {
			continue
		}
		if i := slices.IndexFunc(after, d.isBodyOf); i >= 0 {
			changed.tests = append(changed.tests, after[i].function)
		} else if !d.inTests { // a new helper matters only to callers that have changed too
			changed.whole = true
		}
	}
	for _, d := range before {
		editedOrRemoved := !slices.Contains(after, d)
		if editedOrRemoved && !slices.ContainsFunc(before, d.isBodyOf) {
			changed.whole = true
		}
	}
	slices.Sort(changed.tests)
	changed.tests = slices.Compact(changed.tests)
	return changed
}
