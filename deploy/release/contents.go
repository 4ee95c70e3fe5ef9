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
func (c contents) add(repository fs.FS, target, source string) error {
	return fs.WalkDir(repository, source, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasPrefix(entry.Name(), ".") {
			return err
		}
		data, err := fs.ReadFile(repository, name)
		c[path.Join(target, strings.TrimPrefix(name, source))] = file{data: data}
		return err
	})
}

// checkout returns the repository that the program runs in.
func checkout() fs.FS { return os.DirFS(".") }

// supportFiles returns everything in a platform's archive except the program.
func supportFiles(goos string) (contents, error) {
	sources := map[string]string{"completions": "deploy/completions"}
	if goos == "linux" {
		sources["systemd"] = "deploy/systemd"
		sources["logrotate"] = "deploy/logrotate"
		sources["trellis.conf"] = "deploy/package/trellis.conf"
	}
	files, err := documentation(checkout())
	if err != nil {
		return nil, err
	}
	for target, source := range sources {
		if err := files.add(checkout(), target, source); err != nil {
			return nil, err
		}
	}
	return files, nil
}
