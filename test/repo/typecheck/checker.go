package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// listedPackage is a package as go list describes it. The ImportPath of one that is compiled for a test has the form
// "path [path.test]".
type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
	DepOnly         bool
}

// list returns the packages below dir, their tests and their dependencies, each after those it imports.
func list(dir, goos, goarch string) ([]listedPackage, error) {
	cmd := exec.Command("go", "list", "-deps", "-test", "-tags=integration",
		"-json=ImportPath,Dir,GoFiles,ImportMap,DepOnly", "./...")
	var stderr bytes.Buffer
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w\n%s", err, &stderr)
	}
	var packages []listedPackage
	for decoder := json.NewDecoder(bytes.NewReader(output)); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, err
		}
		packages = append(packages, p)
	}
	return packages, nil
}

// checker keeps parsed files, most of which are the same on every platform.
type checker struct {
	positions *token.FileSet
	parsed    map[string]*ast.File // by path
}

func newChecker() *checker {
	return &checker{positions: token.NewFileSet(), parsed: make(map[string]*ast.File)}
}

// check returns the distinct errors of the packages below dir on one platform.
func (c *checker) check(dir, platform string) []error {
	goos, goarch, found := strings.Cut(platform, "/")
	if !found {
		return []error{errors.New("want GOOS/GOARCH")}
	}
	packages, err := list(dir, goos, goarch)
	if err != nil {
		return []error{err}
	}
	var errs []error
	report := func(err error) {
		if !slices.ContainsFunc(errs, func(seen error) bool { return seen.Error() == err.Error() }) {
			errs = append(errs, err)
		}
	}
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	for _, p := range packages {
		if p.ImportPath == "unsafe" || strings.HasSuffix(p.ImportPath, ".test") { // built in; generated
			continue
		}
		files, err := c.parse(p)
		if err != nil {
			return append(errs, err)
		}
		config := types.Config{
			IgnoreFuncBodies: p.DepOnly,
			Sizes:            types.SizesFor("gc", goarch),
			Importer:         importer{checked, p.ImportMap},
			Error:            report,
		}
		path, _, _ := strings.Cut(p.ImportPath, " ")
		checked[p.ImportPath], _ = config.Check(path, c.positions, files, nil) // report has the errors
	}
	return errs
}

func (c *checker) parse(p listedPackage) ([]*ast.File, error) {
	var files []*ast.File
	for _, name := range p.GoFiles {
		path := filepath.Join(p.Dir, name)
		if c.parsed[path] == nil {
			file, err := parser.ParseFile(c.positions, path, nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			c.parsed[path] = file
		}
		files = append(files, c.parsed[path])
	}
	return files, nil
}

// importer resolves the imports of one package to packages that are checked already.
type importer struct {
	checked   map[string]*types.Package
	importMap map[string]string
}

func (i importer) Import(path string) (*types.Package, error) {
	if p := i.checked[cmp.Or(i.importMap[path], path)]; p != nil {
		return p, nil
	}
	return nil, errors.New("not listed by go list")
}
