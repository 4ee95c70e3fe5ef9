//go:build !slim

package build

import (
	"os"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/server"
	"github.com/trellismq/trellis/server/standard"
)

func TestTableHasThePartsOfTheFullProgram(t *testing.T) {
	t.Parallel()
	want := map[kind][]string{moduleKind: standard.Modules().Names()}
	expect := func(k kind, name string, value any) {
		want[k] = append(want[k], name)
		p, _ := partNamed(name)
		made := reflect.Indirect(reflect.ValueOf(value)).Type()
		if made.PkgPath() != p.importPath() || strings.HasSuffix(p.value, "{}") && p.value != made.Name()+"{}" {
			t.Errorf("%s is %s.%s, and in the table %s.%s", name, made.PkgPath(), made.Name(), p.importPath(), p.value)
		}
	}
	drivers := server.BuiltinDrivers()
	for _, d := range drivers.Auth {
		expect(authKind, d.Describe().Name, d)
	}
	for _, d := range drivers.Storage {
		expect(storageKind, d.Describe().Name, d)
	}
	for _, d := range drivers.Transform {
		expect(transformKind, d.Describe().Name, d)
	}
	for _, r := range drivers.Runtimes {
		expect(runtimeKind, r.Name(), r)
	}
	choices := server.TieredDriver(nil).Describe().Options.Lookup("objects").Table.Lookup("driver").Doc
	want[objectKind] = strings.Split(strings.TrimSuffix(strings.TrimPrefix(choices, "One of: "), "."), ", ")
	for _, k := range kinds {
		if got := namesOf(partsOf(parts, k)); !slices.Equal(got, want[k]) {
			t.Errorf("%ss: the table has %q, the program %q", k, got, want[k])
		}
	}
}

func TestTableAgreesWithTheMainFunctions(t *testing.T) {
	t.Parallel()
	lists := func(program string, p part) bool {
		text, err := os.ReadFile(filepath.Join("..", "..", "..", program, "main.go"))
		if err != nil {
			t.Fatal(err)
		}
		return strings.Contains(string(text), `"`+p.importPath()+`"`) &&
			strings.Contains(string(text), path.Base(p.folder)+"."+p.value)
	}
	for _, p := range parts {
		if lists("trellis-core", p) != p.core {
			t.Errorf("%s: core is %v, unlike cmd/trellis-core", p.name, p.core)
		}
		if p.kind == moduleKind && !lists("trellis", p) {
			t.Errorf("cmd/trellis lacks %s", p.name)
		}
	}
}

func TestNamesAreUniqueAndImpliedOnesExist(t *testing.T) {
	t.Parallel()
	names := slices.Sorted(slices.Values(namesOf(parts)))
	if len(slices.Compact(names)) != len(parts) {
		t.Error("two parts have the same name")
	}
	for _, p := range parts {
		for _, name := range p.implies {
			if _, found := partNamed(name); !found {
				t.Errorf("%s implies the unknown %s", p.name, name)
			}
		}
	}
}
