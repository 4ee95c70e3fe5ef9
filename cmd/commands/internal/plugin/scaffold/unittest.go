package scaffold

import (
	"embed"
	"strings"
)

// testTemplates has a unit test for each kit, named LANGUAGE-CONTRACT.txt.
//
//go:embed templates/tests
var testTemplates embed.FS

// conventions are what a language's own tools expect of a project. In all texts, NAME is the project's name.
type conventions struct {
	testFile    string // where the unit test goes
	testCommand string
	ignored     string // what builds and tests leave behind, as lines of .gitignore
}

var conventionsOf = map[string]conventions{
	"go":             {"driver/driver_test.go", "go test ./...", "/NAME\n/NAME.exe\n/*.manifest.json\n"},
	"go-wasm":        {"driver/driver_test.go", "go test ./...", "/NAME.wasm\n"},
	"c":              {"NAME_test.c", "make test", "/NAME.wasm\n/NAME_test\n"},
	"rust":           {"src/tests.rs", "cargo test", "/target/\n"},
	"assemblyscript": {"NAME.test.ts", "npm test", "/NAME.wasm\n/build/\nnode_modules/\n"},
	"typescript":     {"NAME.test.mjs", "npm test", "node_modules/\n"},
	"python": {
		"tests/test_main.py", ".venv/bin/python -m unittest",
		"/NAME.pyz\n/*.manifest.json\n/.venv\n__pycache__/\n*_pb2.py\n*_pb2.pyi\n",
	},
}

// brokerFiles are what a broker with the project's configuration leaves behind.
const brokerFiles = "/NAME.sock*\n/state/\n"

// addConventions adds the unit test and .gitignore.
func (p *Project) addConventions(f files) error {
	test, err := testTemplates.ReadFile(
		"templates/tests/" + strings.TrimSuffix(p.Language, "-wasm") + "-" + p.Contract + ".txt")
	if err != nil {
		return err
	}
	c, fill := conventionsOf[p.Language], strings.NewReplacer("NAME", p.Name).Replace
	f[fill(c.testFile)] = fill(string(test))
	f[".gitignore"] = fill(c.ignored + brokerFiles)
	return nil
}
