package architecture

import (
	"go/ast"
	"go/types"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/trellismq/trellis/internal/base/admin"
)

// A program without a module can name it only for the verbs that package admin declares.
func TestAdministrativeVerbsAreDeclaredOnce(t *testing.T) {
	t.Parallel()
	var declared []string
	for _, verb := range admin.Verbs() {
		declared = append(declared, strconv.Quote(verb.Name()))
	}
	ofNATS := filepath.Join(root(t), "server", "node", "endpoints.go")
	for _, p := range packages(t) {
		if within(p.path(), "test") || within(p.path(), "examples") || p.path() == "internal/base/admin" {
			continue
		}
		if p.path() == "plugins/declare" { // like any module from elsewhere, it cannot import package admin
			continue
		}
		for _, path := range p.files() {
			for node := range ast.Preorder(parse(t, path)) {
				if literal, ok := node.(*ast.BasicLit); ok && slices.Contains(declared, literal.Value) {
					t.Errorf("%s spells %s; use its declaration", path, literal.Value)
				}
				if name := undeclaredVerb(node); name != "" && path != ofNATS {
					t.Errorf("%s serves %s; declare it in internal/base/admin, and use Serve", path, name)
				}
			}
		}
	}
}

// undeclaredVerb returns the name that a call of system.About takes from a literal or a constant, or "".
func undeclaredVerb(node ast.Node) string {
	call, ok := node.(*ast.CallExpr)
	if !ok || types.ExprString(call.Fun) != "system.About" {
		return ""
	}
	if _, fromMethod := call.Args[0].(*ast.CallExpr); fromMethod {
		return ""
	}
	if name, ok := call.Args[0].(*ast.Ident); ok && name.Name == "verb" { // a loop over declared ones
		return ""
	}
	return types.ExprString(call.Args[0])
}
