package architecture

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/trellismq/trellis/test/kit/gotool"
)

const module = "github.com/trellismq/trellis"

// A listedPackage is what go list says about a package of ours.
type listedPackage struct {
	Dir, ImportPath, Name     string
	GoFiles, IgnoredGoFiles   []string
	Imports                   []string
	TestImports, XTestImports []string
}

// path is the import path below the module, "core/subject".
func (p listedPackage) path() string {
	return strings.TrimPrefix(strings.TrimPrefix(p.ImportPath, module), "/")
}

// files lists the paths of the package's source files, on every platform, without tests.
func (p listedPackage) files() []string {
	var paths []string
	for _, name := range append(p.GoFiles, p.IgnoredGoFiles...) {
		if !strings.HasSuffix(name, "_test.go") {
			paths = append(paths, filepath.Join(p.Dir, name))
		}
	}
	return paths
}

// listPackages runs go list once for all tests.
var listPackages = sync.OnceValues(func() ([]byte, error) {
	const fields = "Dir,ImportPath,Name,GoFiles,IgnoredGoFiles,Imports,TestImports,XTestImports"
	command := gotool.Command("list", "-C", filepath.Join("..", "..", ".."), "-tags=integration",
		"-json="+fields, "./...")
	command.Stderr = os.Stderr
	return command.Output()
})

// packages lists every package of the module.
func packages(t *testing.T) []listedPackage {
	t.Helper()
	output, err := listPackages()
	if err != nil {
		t.Fatal(err)
	}
	var all []listedPackage
	for decoder := json.NewDecoder(bytes.NewReader(output)); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
	if len(all) == 0 {
		t.Fatal("go list found no package")
	}
	return all
}

// root is the top folder of the module.
func root(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs(filepath.Join("..", "..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	return dir
}
