package main

import (
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
)

// file is a file of an archive or package. It has no owner, mode or time from the checkout.
type file struct {
	data       []byte
	executable bool
}

func (f file) mode() fs.FileMode {
	if f.executable {
		return 0o755
	}
	return 0o644
}

// contents maps slash-separated paths to files.
type contents map[string]file

func (c contents) paths() []string { return slices.Sorted(maps.Keys(c)) }

// add reads a file or folder of the repository, except hidden files, and stores it under another path.
func (c contents) add(target, source string) error {
	return fs.WalkDir(os.DirFS("."), source, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasPrefix(entry.Name(), ".") {
			return err
		}
		data, err := os.ReadFile(name)
		c[path.Join(target, strings.TrimPrefix(name, source))] = file{data: data}
		return err
	})
}

// supportFiles returns everything in a platform's archive except the program.
func supportFiles(goos string) (contents, error) {
	sources := map[string]string{
		"LICENSE": "LICENSE", "README.md": "README.md", "docs": "docs", "completions": "deploy/completions",
	}
	if goos == "linux" {
		sources["systemd"] = "deploy/systemd"
		sources["logrotate"] = "deploy/logrotate"
		sources["trellis.conf"] = "deploy/package/trellis.conf"
	}
	files := contents{}
	for target, source := range sources {
		if err := files.add(target, source); err != nil {
			return nil, err
		}
	}
	return files, nil
}
