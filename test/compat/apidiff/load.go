package main

import (
	"errors"
	"fmt"
	"os"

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

// api is the promised packages of one module.
type api struct {
	promise promise
	modules map[string]*apidiff.Module // by the GOOS of each target
}

// loadAPI type-checks the promised packages of the module in dir. It shares the build cache with "go build".
func loadAPI(dir string, listed promise) (api, error) {
	all := api{promise: listed, modules: make(map[string]*apidiff.Module)}
	for _, target := range targets {
		module, err := loadTarget(dir, target, listed)
		if err != nil {
			return api{}, fmt.Errorf("loading %s for %s: %w", target.pattern, target.goos, err)
		}
		all.modules[target.goos] = module
	}
	return all, nil
}

func loadTarget(dir string, t target, promised promise) (*apidiff.Module, error) {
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
		if p.Module != nil && p.Name != "main" && len(p.GoFiles) > 0 && promised.covers(p.Module.Path, p.PkgPath) {
			module.Path = p.Module.Path
			paths = append(paths, p.PkgPath)
		}
	}
	if len(paths) == 0 {
		return nil, errors.New("no promised packages")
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
