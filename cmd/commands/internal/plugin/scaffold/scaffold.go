package scaffold

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/trellismq/trellis/internal/base/buildinfo"
)

// Project describes a new project.
type Project struct {
	// Name of the plugin and of its driver: lower-case letters, digits and dashes.
	Name string
	// Contract is auth, transform or storage.
	Contract string
	// Language is one of Languages.
	Language string
}

// kits holds the function that generates a project in each language.
var kits = map[string]func(*Project) (files, error){
	"go":             goProcess,
	"go-wasm":        goModule,
	"c":              c,
	"python":         python,
	"rust":           rust,
	"assemblyscript": assemblyScript,
	"typescript":     typeScript,
}

// Languages lists the supported languages.
func Languages() []string { return slices.Sorted(maps.Keys(kits)) }

// Contracts lists the supported contracts.
func Contracts() []string { return slices.Sorted(maps.Keys(languagesOf)) }

// files maps slash-separated paths in a project to their contents.
type files map[string]string

// languagesOf lists the languages that have a kit for each contract.
var languagesOf = map[string][]string{
	"auth":      {"c", "go", "go-wasm", "python", "rust", "typescript"},
	"storage":   {"c", "go", "go-wasm"},
	"transform": {"assemblyscript", "c", "go", "go-wasm", "python", "rust", "typescript"},
}

var validName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[a-z][a-z0-9-]{0,60}$`)
})

// Write makes the project in a folder that does not exist, or is empty.
func (p *Project) Write(folder string) error { return p.write(folder) }

// WriteTOML is Write with the configuration in TOML.
func (p *Project) WriteTOML(folder string) error { return p.write(folder, p.convertToTOML) }

// write applies further steps to the files before it writes them.
func (p *Project) write(folder string, further ...func(files) error) error {
	switch kit := kits[p.Language]; {
	case !validName().MatchString(p.Name):
		return fmt.Errorf("%q is not a valid plugin name: want lower-case letters, digits and dashes", p.Name)
	case languagesOf[p.Contract] == nil:
		return fmt.Errorf("unknown contract %q, want one of: %s", p.Contract, strings.Join(Contracts(), ", "))
	case kit == nil || !slices.Contains(languagesOf[p.Contract], p.Language):
		return fmt.Errorf("there is no kit for %s in %q, only in %s",
			p.Contract, p.Language, strings.Join(languagesOf[p.Contract], ", "))
	}
	if entries, err := os.ReadDir(folder); len(entries) > 0 {
		return fmt.Errorf("%s is not empty", folder)
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	all, err := kits[p.Language](p)
	if err != nil {
		return err
	}
	all["kit.version"] = buildinfo.ComingVersion + "\n" // by which "trellis plugin build" knows an old kit
	steps := []func(files) error{p.addCases, p.addConfiguration, p.addConventions, p.addReadme}
	for _, add := range append(steps, further...) {
		if err := add(all); err != nil {
			return err
		}
	}
	return all.write(folder)
}

func (f files) write(folder string) error {
	for _, name := range slices.Sorted(maps.Keys(f)) {
		to := filepath.Join(folder, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(to, []byte(f[name]), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// copy adds the file or folder from under the path to, without tests.
func (f files) copy(sources fs.FS, from, to string) error {
	return fs.WalkDir(sources, from, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasSuffix(name, "_test.go") || strings.Contains(name, "/testdata/") {
			return err
		}
		text, err := fs.ReadFile(sources, name)
		f[path.Join(to, strings.TrimPrefix(name, from))] = string(text)
		return err
	})
}

// renamed replaces the matches of each regular expression in changes. One that matches nothing is an error.
func renamed(source string, changes map[string]string) (string, error) {
	for _, old := range slices.Sorted(maps.Keys(changes)) {
		found := regexp.MustCompile(old)
		if !found.MatchString(source) {
			return "", fmt.Errorf("an example has changed: there is no %s in it", old)
		}
		source = found.ReplaceAllString(source, changes[old])
	}
	return source, nil
}
