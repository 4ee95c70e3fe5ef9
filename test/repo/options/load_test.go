package options

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/gotool"
)

const module = "github.com/trellismq/trellis/"

// program is the type-checked source of our packages.
type program struct {
	types.Info
	positions *token.FileSet
	packages  map[string]*types.Package // by import path
	files     map[string]*ast.File      // by path in the module
}

func newProgram() *program {
	return &program{
		Types:     make(map[ast.Expr]types.TypeAndValue),
		Defs:      make(map[*ast.Ident]types.Object),
		Uses:      make(map[*ast.Ident]types.Object),
		positions: token.NewFileSet(),
		packages:  map[string]*types.Package{"unsafe": types.Unsafe},
		files:     make(map[string]*ast.File),
	}
}

// Import implements types.Importer.
func (p *program) Import(path string) (*types.Package, error) {
	for _, listed := range []string{path, "vendor/" + path} {
		if found := p.packages[listed]; found != nil {
			return found, nil
		}
	}
	return nil, os.ErrNotExist
}

// add checks a package whose imports have been added. Of other modules it takes only the declarations.
func (p *program) add(t *testing.T, importPath string, sources map[string][]byte) {
	t.Helper()
	folder, ours := strings.CutPrefix(importPath, module)
	var files []*ast.File
	for name, source := range sources {
		path := folder + "/" + name
		file, err := parser.ParseFile(p.positions, path, source, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
		if ours {
			p.files[path] = file
		}
	}
	var info *types.Info
	if ours {
		info = &p.Info
	}
	config := types.Config{Importer: p, IgnoreFuncBodies: !ours}
	checked, err := config.Check(importPath, p.positions, files, info)
	if err != nil {
		t.Fatal(err)
	}
	p.packages[importPath] = checked
}

// load returns the full program for Linux.
func load(t *testing.T) *program {
	t.Helper()
	command := gotool.Command("list", "-deps", "-json=ImportPath,Dir,GoFiles", module+"cmd/trellis")
	command.Env = append(command.Environ(), "GOOS=linux", "CGO_ENABLED=0")
	command.Stderr = os.Stderr
	output, err := command.Output()
	if err != nil {
		t.Fatal(err)
	}
	p := newProgram()
	for decoder := json.NewDecoder(bytes.NewReader(output)); decoder.More(); {
		var listed struct {
			ImportPath, Dir string
			GoFiles         []string
		}
		if err := decoder.Decode(&listed); err != nil {
			t.Fatal(err)
		}
		if listed.ImportPath == "unsafe" {
			continue
		}
		sources := make(map[string][]byte)
		for _, name := range listed.GoFiles {
			sources[name], err = os.ReadFile(filepath.Join(listed.Dir, name))
			if err != nil {
				t.Fatal(err)
			}
		}
		p.add(t, listed.ImportPath, sources)
	}
	return p
}

// walk visits every node of a file with its ancestors, the nearest last.
func walk(file *ast.File, visit func(node ast.Node, ancestors []ast.Node)) {
	ast.PreorderStack(file, nil, func(node ast.Node, ancestors []ast.Node) bool {
		visit(node, ancestors)
		return true
	})
}

// named returns what an identifier, a selector or an element of these refers to, or nil.
func (p *program) named(e ast.Expr) types.Object {
	switch e := ast.Unparen(e).(type) {
	case *ast.SelectorExpr:
		return p.named(e.Sel)
	case *ast.IndexExpr:
		return p.named(e.X)
	case *ast.Ident:
		switch o := p.ObjectOf(e).(type) {
		case *types.Var:
			return o.Origin()
		case *types.Func:
			return o.Origin()
		default:
			return o
		}
	}
	return nil
}

// variable returns the variable or field that an expression names, or nil.
func (p *program) variable(e ast.Expr) *types.Var {
	v, _ := p.named(e).(*types.Var)
	return v
}

func isOurs(o types.Object) bool { return o.Pkg() != nil && strings.HasPrefix(o.Pkg().Path(), module) }
