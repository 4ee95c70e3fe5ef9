package main

import (
	"archive/zip"
	"bytes"
	"fmt"
	"go/token"
	"go/types"
	"os"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/gcexportdata"
)

// A snapshot is a zip archive. Its comment is the module path, and the entry GOOS/IMPORT-PATH holds the export data of
// one package.

func writeSnapshot(path string, all api) error {
	var data bytes.Buffer
	archive := zip.NewWriter(&data)
	for _, target := range targets {
		module := all.modules[target.goos]
		if err := archive.SetComment(module.Path); err != nil {
			return err
		}
		for _, p := range module.Packages {
			entry, err := archive.Create(target.goos + "/" + p.Path())
			if err != nil {
				return err
			}
			// An empty file set leaves out source positions, which contain absolute paths.
			if err := gcexportdata.Write(entry, token.NewFileSet(), p); err != nil {
				return fmt.Errorf("%s: %w", p.Path(), err)
			}
		}
	}
	if err := archive.Close(); err != nil {
		return err
	}
	return os.WriteFile(path, data.Bytes(), 0o644)
}

// readSnapshot reads those packages of a snapshot that the promise lists.
func readSnapshot(path string, listed promise) (api, error) {
	archive, err := zip.OpenReader(path)
	if err != nil {
		return api{}, err
	}
	defer archive.Close()
	all := api{promise: listed, modules: make(map[string]*apidiff.Module)}
	for _, target := range targets {
		module := &apidiff.Module{Path: archive.Comment}
		for _, entry := range archive.File {
			importPath, found := strings.CutPrefix(entry.Name, target.goos+"/")
			if found && listed.covers(module.Path, importPath) {
				p, err := readPackage(entry, importPath)
				if err != nil {
					return api{}, fmt.Errorf("%s: %w", entry.Name, err)
				}
				module.Packages = append(module.Packages, p)
			}
		}
		if len(module.Packages) == 0 {
			return api{}, fmt.Errorf("no packages for %s", target.goos)
		}
		all.modules[target.goos] = module
	}
	return all, nil
}

func readPackage(entry *zip.File, importPath string) (*types.Package, error) {
	r, err := entry.Open()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return gcexportdata.Read(r, token.NewFileSet(), make(map[string]*types.Package), importPath)
}
