package build

import (
	"fmt"
	"go/token"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// mainFile writes a main.go, formatted as gofmt would.
type mainFile struct {
	body    strings.Builder
	imports map[string]string // the name of each import path
	aliased []string          // the import paths whose name is written out
}

// driverLists are the fields of host.Drivers, with the package and the name of their element types.
var driverLists = []struct {
	kind                   kind
	field, folder, element string
}{
	{authKind, "Auth", "sdk/auth", "Driver"},
	{storageKind, "Storage", "sdk/storage", "Driver"},
	{transformKind, "Transform", "sdk/transform", "Driver"},
	{runtimeKind, "Runtimes", "plugins/host", "Runtime"},
}

// mainSource returns the main.go of a selection.
func mainSource(s *selection) string {
	f := &mainFile{imports: make(map[string]string)}
	chosen := s.parts()
	f.printf("\tvar drivers %s.Drivers\n", f.use("plugins/host"))
	for _, list := range driverLists {
		members := slices.DeleteFunc(partsOf(chosen, list.kind), func(p part) bool { return p.name == tieredDriver })
		if len(members) > 0 {
			f.printf("\tdrivers.%s = []%s.%s{\n", list.field, f.use(list.folder), list.element)
			f.values(members)
			f.printf("\t}\n")
		}
	}
	if p, _ := partNamed(tieredDriver); slices.Contains(s.chosen, p.name) {
		f.printf("\tdrivers.Storage = append(drivers.Storage, %s.%s(\n\t\tdrivers.Storage,\n", f.use(p.folder), p.value)
		f.values(partsOf(chosen, objectKind))
		f.printf("\t))\n")
	}
	f.printf("\t%s.Main(\n", f.use("cmd/program"))
	f.values(partsOf(chosen, moduleKind))
	contract := f.use("plugins/module") // before an outside package can take its name
	for _, o := range s.outside {
		f.printf("\t\t%s.Module(),\n", f.useOutside(o.path))
	}
	f.printf("\t\t%s.Module{Name: \"drivers\", Drivers: drivers},\n\t)\n", contract)
	return "// This Trellis server was written by `trellis build`. Edit the lists as you like, and run `go build`.\n" +
		"package main\n\nimport (\n" + f.importLines() + ")\n\nfunc main() {\n" + f.body.String() + "}\n"
}

func (f *mainFile) printf(format string, args ...any) { fmt.Fprintf(&f.body, format, args...) }

// values writes one line for each part.
func (f *mainFile) values(list []part) {
	for _, p := range list {
		f.printf("\t\t%s.%s,\n", f.use(p.folder), p.value)
	}
}

// use imports a package of Trellis, and returns its name.
func (f *mainFile) use(folder string) string {
	name := path.Base(folder)
	f.imports[trellisModule+"/"+folder] = name
	return name
}

// useOutside imports a package under a name that is still free, since the name that it declares is unknown.
func (f *mainFile) useOutside(importPath string) string {
	if name, imported := f.imports[importPath]; imported {
		return name
	}
	taken := slices.AppendSeq([]string{"main", "init", "drivers", "append", "_"}, maps.Values(f.imports))
	last := path.Base(regexp.MustCompile(`/v\d+$`).ReplaceAllString(importPath, ""))
	base := regexp.MustCompile(`\W`).ReplaceAllString(last, "")
	if !token.IsIdentifier(base) {
		base = "outside" + base
	}
	name := base
	for n := 2; slices.Contains(taken, name); n++ {
		name = fmt.Sprint(base, n)
	}
	f.imports[importPath] = name
	f.aliased = append(f.aliased, importPath)
	return name
}

func (f *mainFile) importLines() string {
	var lines strings.Builder
	for _, importPath := range slices.Sorted(maps.Keys(f.imports)) {
		if slices.Contains(f.aliased, importPath) {
			fmt.Fprintf(&lines, "\t%s %q\n", f.imports[importPath], importPath)
		} else {
			fmt.Fprintf(&lines, "\t%q\n", importPath)
		}
	}
	return lines.String()
}
