package build

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/internal/base/buildinfo"
)

// goVersion is the go line of our go.mod.
const goVersion = "1.27.0"

// project is the Go module that is generated.
type project struct {
	selection *selection
	// release is the version of Trellis to download. It is empty if source is set.
	release string
	source  *localModule
	// local are the Go modules of the outside packages that are in folders.
	local []*localModule
}

// releaseOf returns the version under which the go command can download a build of Trellis.
func releaseOf(b buildinfo.Build) (string, error) {
	// The go command stamps a build in a checkout with a pseudo-version, whose commit may exist only there.
	ofCheckout := b.Commit != "" && matches(`\d{14}-[0-9a-f]{12}$`, b.Version)
	if ofCheckout || strings.HasSuffix(b.Version, "-devel") || strings.HasSuffix(b.Version, "+dirty") {
		return "", fmt.Errorf("this is a development build (v%s), whose source cannot be downloaded: "+
			"name a checkout of Trellis with --source DIR", b.Version)
	}
	return "v" + b.Version, nil
}

// addLocal adds a Go module, which several outside packages may share.
func (p *project) addLocal(m *localModule) error {
	switch i := slices.IndexFunc(p.local, func(l *localModule) bool { return l.Module.Path == m.Module.Path }); {
	case i < 0:
		p.local = append(p.local, m)
	case p.local[i].dir != m.dir:
		return fmt.Errorf("--with names the Go module %s in both %s and %s", m.Module.Path, p.local[i].dir, m.dir)
	}
	return nil
}

// folders returns the Go modules that are not downloaded.
func (p *project) folders() []*localModule {
	if p.source == nil {
		return p.local
	}
	return append([]*localModule{p.source}, p.local...)
}

// downloads returns the arguments of `go get`, or nothing if all packages are in folders.
func (p *project) downloads() (packages []string) {
	for _, o := range p.selection.outside {
		provides := func(m *localModule) bool { return m.contains(o.path) }
		if !slices.ContainsFunc(p.local, provides) {
			packages = append(packages, o.path+"@"+cmp.Or(o.version, "latest"))
		}
	}
	if p.source == nil {
		// Naming the version makes it an error if an outside package needs a later one.
		packages = append(packages, trellisModule+"/cmd/program@"+p.release)
	}
	return packages
}

// files returns the text of each file.
func (p *project) files() map[string]string {
	return map[string]string{"main.go": mainSource(p.selection), "go.mod": p.goMod(), "go.sum": p.goSum()}
}

func (p *project) goMod() string {
	var direct, indirect []string
	language := goVersion
	if p.source == nil {
		direct = append(direct, trellisModule+" "+p.release)
	} else {
		language = p.source.Go
		for _, required := range p.source.Require {
			indirect = append(indirect, required.Path+" "+required.Version+" // indirect")
		}
	}
	for _, m := range p.folders() {
		direct = append(direct, m.Module.Path+" "+cmp.Or(m.Module.Version, placeholderVersion(m.Module.Path)))
	}
	return fmt.Sprintf("module broker\n\ngo %s\n", language) +
		directive("require", direct) + directive("replace", p.replacements()) + directive("require", indirect)
}

// placeholderVersion returns the lowest release that a Go module with this path can have.
func placeholderVersion(path string) string {
	if major := regexp.MustCompile(`(?:/|^gopkg\.in/.*\.)(v\d+)$`).FindStringSubmatch(path); major != nil {
		return major[1] + ".0.0"
	}
	return "v0.0.0"
}

// replacements returns a line for each Go module in a folder, and repeats the replacements of those. The go command
// would ignore them, and so compile other code than their authors do.
func (p *project) replacements() (lines []string) {
	settled := []string{trellisModule}
	for _, m := range p.folders() {
		settled = append(settled, m.Module.Path)
		lines = append(lines, m.Module.Path+" => "+quoteFolder(m.dir))
	}
	for _, m := range p.folders() {
		for _, r := range m.Replace {
			if !slices.Contains(settled, r.Old.Path) {
				lines = append(lines, strings.TrimSpace(r.Old.Path+" "+r.Old.Version)+" => "+m.target(r))
			}
		}
	}
	return lines
}

// target returns the right side of one of m's replacements, in a form that holds in any folder.
func (m *localModule) target(r replacement) string {
	switch {
	case r.New.Version != "":
		return r.New.Path + " " + r.New.Version
	case filepath.IsAbs(r.New.Path):
		return quoteFolder(r.New.Path)
	}
	return quoteFolder(filepath.Join(m.dir, r.New.Path))
}

// quoteFolder returns a folder as a word of go.mod.
func quoteFolder(dir string) string {
	if matches(`^[\w./-]+$`, dir) {
		return dir
	}
	return strconv.Quote(dir)
}

// directive returns a block of go.mod, sorted and without repeated lines.
func directive(verb string, lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	slices.Sort(lines)
	return fmt.Sprintf("\n%s (\n\t%s\n)\n", verb, strings.Join(slices.Compact(lines), "\n\t"))
}

func (p *project) goSum() string {
	var sums []string
	for _, m := range p.folders() {
		for line := range strings.Lines(m.sums) {
			if line := strings.TrimSpace(line); line != "" && !slices.Contains(sums, line+"\n") {
				sums = append(sums, line+"\n")
			}
		}
	}
	return strings.Join(sums, "")
}

// writeFiles adds files to a folder. It writes none if one of them exists with another text.
func writeFiles(dir string, files map[string]string) error {
	var absent []string
	for _, name := range slices.Sorted(maps.Keys(files)) {
		path := filepath.Join(dir, name)
		switch text, err := os.ReadFile(path); {
		case errors.Is(err, fs.ErrNotExist):
			absent = append(absent, name)
		case err != nil:
			return err
		case string(text) != files[name]:
			return fmt.Errorf("%s exists, and is not overwritten: remove it, or give --keep another folder", path)
		}
	}
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	for _, name := range absent {
		if err := createFile(filepath.Join(dir, name), files[name]); err != nil {
			return err
		}
	}
	return nil
}

func createFile(path, text string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	_, err = file.WriteString(text)
	return errors.Join(err, file.Close())
}
