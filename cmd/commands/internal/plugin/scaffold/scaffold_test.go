package scaffold

import (
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The modules that projects come with are those of our own go.mod.
func TestVendoredVersions(t *testing.T) {
	own, err := os.ReadFile("../../../../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	list, err := make(files).unpack()
	if err != nil {
		t.Fatal(err)
	}
	modules := 0
	for line := range strings.SplitSeq(list, "\n") {
		module, found := strings.CutPrefix(line, "# ")
		if !found {
			continue
		}
		modules++
		name, _, _ := strings.Cut(module, " ")
		if strings.Contains(string(own), "\t"+name+" ") && !strings.Contains(string(own), "\t"+module) {
			t.Errorf("%s is not what go.mod says: run vendor.sh", module)
		}
	}
	if modules < 10 {
		t.Errorf("%d modules", modules)
	}
	for _, module := range testModules {
		if !strings.Contains(string(own), "\t"+module) {
			t.Errorf("testModules has %s, which go.mod does not", module)
		}
	}
}

// Projects are built without a network, so all that our packages import comes with them.
func TestVendoredPackages(t *testing.T) {
	f, err := goProcess(&Project{"mine", "transform", "go"})
	if err != nil {
		t.Fatal(err)
	}
	folders := make(map[string]bool)
	for name := range f {
		folders[path.Dir(name)] = true
	}
	imports := 0
	for name, text := range f {
		if !strings.HasPrefix(name, "vendor/"+ourModule+"/") {
			continue
		}
		source, err := parser.ParseFile(token.NewFileSet(), name, text, parser.ImportsOnly)
		if err != nil {
			t.Fatal(err)
		}
		for _, each := range source.Imports {
			wanted := strings.Trim(each.Path.Value, `"`)
			if first, _, _ := strings.Cut(wanted, "/"); !strings.Contains(first, ".") {
				continue // of the standard library
			}
			imports++
			if !folders["vendor/"+wanted] {
				t.Errorf("%s imports %s, which is not there: run vendor.sh", name, wanted)
			}
		}
	}
	if imports < 10 {
		t.Errorf("%d imports", imports)
	}
}

// A guest has no vendor folder, so its kit has all that it imports.
func TestTheKitOfAGuestImportsNoOtherModule(t *testing.T) {
	t.Parallel()
	f, err := goModule(&Project{"mine", "transform", "go-wasm"})
	if err != nil {
		t.Fatal(err)
	}
	folders := make(map[string]bool)
	for name := range f {
		folders[path.Dir(name)] = true
	}
	for name, text := range f {
		isForTests := strings.HasPrefix(name, "kit/sdk/conformance/") // they import testModules
		if !strings.HasPrefix(name, "kit/") || path.Ext(name) != ".go" || isForTests {
			continue
		}
		source, err := parser.ParseFile(token.NewFileSet(), name, text, parser.ImportsOnly)
		if err != nil {
			t.Fatal(err)
		}
		for _, each := range source.Imports {
			wanted := strings.Trim(each.Path.Value, `"`)
			first, _, _ := strings.Cut(wanted, "/")
			if strings.Contains(first, ".") && !folders[strings.Replace(wanted, ourModule, "kit", 1)] {
				t.Errorf("%s imports %s, which is not in the kit", name, wanted)
			}
		}
	}
}

func TestRefusals(t *testing.T) {
	full := t.TempDir()
	if err := os.WriteFile(filepath.Join(full, "notes"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		project Project
		folder  string
		want    string
	}{
		"name":     {Project{"Geo", "transform", "c"}, "new", `"Geo" is not a valid plugin name`},
		"contract": {Project{"geo", "routing", "c"}, "new", `unknown contract "routing", want one of: auth, storage, transform`},
		"language": {Project{"geo", "transform", "cobol"}, "new",
			`there is no kit for transform in "cobol", only in assemblyscript, c, go, go-wasm, python, rust`},
		"kit":    {Project{"geo", "storage", "rust"}, "new", `there is no kit for storage in "rust", only in c, go, go-wasm`},
		"folder": {Project{"geo", "transform", "c"}, full, "is not empty"},
	} {
		t.Run(name, func(t *testing.T) {
			folder := test.folder
			if folder == "new" {
				folder = filepath.Join(t.TempDir(), "new")
			}
			if err := test.project.Write(folder); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("%v, want %s", err, test.want)
			}
		})
	}
}

func TestTemplatesSayThatUndeclaredPartsAreEmpty(t *testing.T) {
	t.Parallel()
	declaration := regexp.MustCompile(`"reads":|reads=|Reads:`)
	explained := regexp.MustCompile(`are not in "?[rR]eads"? are empty.*\n(.*\n){0,4}.*(` + declaration.String() + `)`)
	for _, contract := range []string{"auth", "transform"} {
		for _, language := range languagesOf[contract] {
			all, err := kits[language](&Project{"geo", contract, language})
			if err != nil {
				t.Fatal(err)
			}
			for name, text := range all {
				isOwn := !strings.HasPrefix(name, "kit/") && !strings.HasPrefix(name, "vendor/")
				if isOwn && declaration.MatchString(text) && !explained.MatchString(text) {
					t.Errorf("%s in %s: %s", contract, language, name)
				}
			}
		}
	}
}
