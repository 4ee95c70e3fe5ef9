package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

// target is a platform and the packages whose API is compared on it.
type target struct{ goos, goarch, pattern string }

// targets are fixed, so that the result does not depend on the machine. The guest kit has functions that exist only
// in WebAssembly builds.
var targets = []target{
	{"linux", "amd64", "./..."},
	{"wasip1", "wasm", "./sdk/guest/..."},
}

// api is the public packages of one module, by the GOOS of each target.
type api map[string]*apidiff.Module

// loadAPI type-checks the public packages of the module in dir. It shares the build cache with "go build".
func loadAPI(dir string) (api, error) {
	all := make(api)
	for _, target := range targets {
		module, err := loadTarget(dir, target)
		if err != nil {
			return nil, fmt.Errorf("loading %s for %s: %w", target.pattern, target.goos, err)
		}
		all[target.goos] = module
	}
	return all, nil
}

func loadTarget(dir string, t target) (*apidiff.Module, error) {
	config := &packages.Config{
		Dir:  dir,
		Env:  append(os.Environ(), "GOOS="+t.goos, "GOARCH="+t.goarch),
		Mode: packages.NeedName | packages.NeedFiles | packages.NeedModule,
	}
	listed, err := packages.Load(config, t.pattern)
	if err != nil {
		return nil, err
	}
	module := new(apidiff.Module)
	var paths []string
	for _, p := range listed {
		if p.Module != nil && p.Name != "main" && len(p.GoFiles) > 0 && isPublic(p.Module.Path, p.PkgPath) {
			module.Path = p.Module.Path
			paths = append(paths, p.PkgPath)
		}
	}
	if len(paths) == 0 {
		return nil, errors.New("no public packages")
	}
	config.Mode = packages.NeedName | packages.NeedTypes
	loaded, err := packages.Load(config, paths...)
	if err != nil {
		return nil, err
	}
	for _, p := range loaded {
		if len(p.Errors) > 0 {
			return nil, p.Errors[0]
		}
		module.Packages = append(module.Packages, p.Types)
	}
	return module, nil
}

// isPublic reports whether the compatibility promise covers a package of the module.
func isPublic(module, path string) bool {
	elements := strings.Split(strings.TrimPrefix(path, module+"/"), "/")
	return !slices.Contains([]string{"test", "examples", "bench"}, elements[0]) && !slices.Contains(elements, "internal")
}
