package architecture

import (
	"go/ast"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// largeTypes hold most of the server's state. Their numbers of methods may only fall.
var largeTypes = []struct {
	folder, name string
	maxMethods   int
}{
	{"internal/core/delivery", "Source", 151},
	{"internal/streams/replication/consensus", "Group", 111},
	{"internal/streams/replication/meta", "Cluster", 134},
	{"plugins/engine", "Stream", 127},
	{"plugins/store", "Store", 113},
	{"storage-drivers/file/image", "Image", 118},
}

func TestLargeTypesGetNoMoreMethods(t *testing.T) {
	t.Parallel()
	for _, large := range largeTypes {
		switch n := countMethods(t, large.folder, large.name); {
		case n == 0:
			t.Errorf("%s has no type %s with methods", large.folder, large.name)
		case n > large.maxMethods:
			t.Errorf("%s: %s has %d methods, more than %d: give new behaviour a type of its own",
				large.folder, large.name, n, large.maxMethods)
		}
	}
}

// sourcesIn returns the Go files of a folder, without those of tests.
func sourcesIn(t *testing.T, folder string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(root(t), folder, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(paths, func(path string) bool { return strings.HasSuffix(path, "_test.go") })
}

// countMethods counts the methods of a type under all build constraints, without those of tests.
func countMethods(t *testing.T, folder, name string) (n int) {
	t.Helper()
	isMethod := func(node ast.Node) bool {
		f, ok := node.(*ast.FuncDecl)
		return ok && f.Recv != nil && strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*") == name
	}
	for _, path := range sourcesIn(t, folder) {
		n += countNodes(parse(t, path), isMethod)
	}
	return n
}
