package architecture

import (
	"go/ast"
	"go/types"
	"path/filepath"
	"regexp"
	"testing"
)

// Go changes how it spells a distinguished name, and backends store such names.
func TestOneFunctionSpellsTheNamesOfCertificates(t *testing.T) {
	t.Parallel()
	spelling := regexp.MustCompile(`\.(Subject|Issuer)\.(String|ToRDNSequence)$`)
	accepted := filepath.Join(root(t), "internal", "base", "certnames", "candidates.go") // as a user's name
	for _, p := range packages(t) {
		for _, path := range p.files() {
			uses := countNodes(parse(t, path), func(node ast.Node) bool {
				selector, ok := node.(*ast.SelectorExpr)
				return ok && spelling.MatchString(types.ExprString(selector))
			})
			if uses > 0 && path != accepted {
				t.Errorf("%s lets Go spell the name of a certificate; use auth.DistinguishedName", path)
			}
		}
	}
}
