package architecture

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

const (
	maxColumns = 120
	tabColumns = 4
)

// A habit is a way of writing that new code avoids.
type habit struct {
	name string
	// count returns how often a file shows the habit.
	count func(source []byte, file *ast.File) int
	// remaining is the count outside plainFolders. It may only fall.
	remaining int
}

var habits = []habit{
	{"changes of state inside an if or switch", countHiddenChanges, 258},
	{"assignments of three or more values", countWideAssignments, 160},
	{"lines over 120 columns", countLongLines, 150},
}

// plainFolders are free of all habits. An entry may also be the start of a file's name.
var plainFolders = []string{
	"core/mesh/dial/", "core/mesh/gateway/", "core/mesh/leaf/", "core/mesh/peer/", "core/mesh/routing/",
	"internal/base/", "plugins/mqtt/", "plugins/streams/replication/",
	"plugins/streaming/internal/cluster/",
	"core/config/configured/", "plugins/streams/streamhost/", "plugins/module/", "plugins/streams/engine/replica",
	"plugins/host/", "plugins/jetstream/cluster", "plugins/streams/store/", "plugins/system/",
	"plugins/transforms/", "sdk/", "storage-drivers/file/",
	"auth-drivers/", "storage-drivers/memory/", "storage-drivers/sql/", "wasm/",
	"core/account/", "core/certs/", "core/sublist/",
	"plugins/accounts/", "plugins/jetstream/api/", "plugins/monitor/", "plugins/process/",
	"cmd/internal/accountserver/", "cmd/daemon/", "cmd/program/", "cmd/trellis",
	"cmd/commands/connect/", "cmd/commands/internal/",
	"examples/auth-", "examples/cluster/", "examples/embedded/", "examples/pipeline/",
	"examples/roundtrip/", "examples/sources.go", "examples/storage-", "examples/transform-",
}

func TestHabitsOnlyBecomeRarer(t *testing.T) {
	t.Parallel()
	counts := make([]int, len(habits))
	for _, p := range packages(t) {
		for _, path := range p.written(t) {
			source, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			name := strings.TrimPrefix(strings.ReplaceAll(strings.TrimPrefix(path, root(t)), `\`, "/"), "/")
			plain := slices.ContainsFunc(plainFolders, func(f string) bool { return strings.HasPrefix(name, f) })
			file := parse(t, path)
			for i, h := range habits {
				n := h.count(source, file)
				if !plain {
					counts[i] += n
				} else if n > 0 {
					t.Errorf("%s: %d %s", name, n, h.name)
				}
			}
		}
	}
	for i, h := range habits {
		if counts[i] > h.remaining {
			t.Errorf("%d %s, more than the %d that remained", counts[i], h.name, h.remaining)
		}
	}
}

func countNodes(file *ast.File, matches func(ast.Node) bool) (n int) {
	for node := range ast.Preorder(file) {
		if matches(node) {
			n++
		}
	}
	return n
}

func countHiddenChanges(_ []byte, file *ast.File) int {
	return countNodes(file, func(node ast.Node) bool {
		switch s := node.(type) {
		case *ast.IfStmt:
			return changesState(s.Init)
		case *ast.SwitchStmt:
			return changesState(s.Init)
		}
		return false
	})
}

// changesState reports whether a statement, which may be nil, does more than declare variables or set err.
func changesState(s ast.Stmt) bool {
	assignment, ok := s.(*ast.AssignStmt)
	if !ok {
		return s != nil
	}
	return assignment.Tok != token.DEFINE && slices.ContainsFunc(assignment.Lhs, func(target ast.Expr) bool {
		name, ok := target.(*ast.Ident)
		return !ok || name.Name != "err" && name.Name != "_"
	})
}

func countWideAssignments(_ []byte, file *ast.File) int {
	return countNodes(file, func(node ast.Node) bool {
		assignment, ok := node.(*ast.AssignStmt)
		return ok && len(assignment.Rhs) >= 3
	})
}

func countLongLines(source []byte, _ *ast.File) (n int) {
	for line := range bytes.Lines(source) {
		line = bytes.TrimRight(line, "\r\n")
		if utf8.RuneCount(line)+(tabColumns-1)*bytes.Count(line, []byte("\t")) > maxColumns {
			n++
		}
	}
	return n
}

func TestHabitsAreRecognized(t *testing.T) {
	t.Parallel()
	for statement, want := range map[string][]int{
		"if err := f(); err != nil {}":      {0, 0, 0},
		"if _, err = f(); err != nil {}":    {0, 0, 0},
		"a, b, c := f()":                    {0, 0, 0},
		"a, b = b, a":                       {0, 0, 0},
		"if s.n = 1; ok {}":                 {1, 0, 0},
		"if ok {} else if n++; n > 1 {}":    {1, 0, 0},
		"switch f(); n {}":                  {1, 0, 0},
		"if a, b, c = 1, 2, 3; ok {}":       {1, 1, 0},
		"\t_ = " + strings.Repeat("x", 113): {0, 0, 1},
		"\t_ = " + strings.Repeat("ä", 112): {0, 0, 0},
	} {
		source := []byte("package p\nfunc f() {\n" + statement + "\n}")
		file, err := parser.ParseFile(token.NewFileSet(), "", source, 0)
		if err != nil {
			t.Fatal(err)
		}
		for i, h := range habits {
			if got := h.count(source, file); got != want[i] {
				t.Errorf("%s: %d %s, want %d", statement, got, h.name, want[i])
			}
		}
	}
}
