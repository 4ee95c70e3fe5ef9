package build

import (
	"fmt"
	"go/format"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/buildinfo"
)

// checkSource returns an error unless a file is formatted, and uses each import under a name of its own.
func checkSource(source string) error {
	formatted, err := format.Source([]byte(source))
	if err != nil || string(formatted) != source {
		return fmt.Errorf("not formatted (%v):\n%s", err, source)
	}
	file, err := parser.ParseFile(token.NewFileSet(), "main.go", source, parser.ImportsOnly)
	if err != nil {
		return err
	}
	names := []string{"main", "drivers", "_"}
	for _, spec := range file.Imports {
		name := path.Base(strings.Trim(spec.Path.Value, `"`))
		if spec.Name != nil {
			name = spec.Name.Name
		}
		if slices.Contains(names, name) || !strings.Contains(source, name+".") {
			return fmt.Errorf("the name %s is taken or unused:\n%s", name, source)
		}
		names = append(names, name)
	}
	return nil
}

func TestMainFileIsWellFormedForEachPart(t *testing.T) {
	t.Parallel()
	all := new(selection)
	for _, name := range []string{"a.io/mqtt", "b.io/mqtt/v2", "a.io/go-line", "a.io/type", "a.io/3d", "a.io/module"} {
		all.outside = append(all.outside, outside{path: name})
	}
	selections := []*selection{all, {}}
	for _, p := range parts {
		one := new(selection)
		one.add(p.name)
		all.add(p.name)
		selections = append(selections, one)
	}
	for _, s := range selections {
		if err := checkSource(mainSource(s)); err != nil {
			t.Error(err)
		}
	}
}

func TestProjectHasNoTextOfTheConfiguration(t *testing.T) {
	t.Parallel()
	s, err := choose(t, "authorization { user: hidden, password: hidden }\njetstream { key: hidden }\n"+
		"storage { hidden { driver: postgres, dsn: hidden } }\nmodules { hidden { key: hidden } }", "example.com/line")
	if err != nil {
		t.Fatal(err)
	}
	p := project{selection: s, release: "v1.2.3"}
	if all := fmt.Sprint(p.files(), s); strings.Contains(all, "hidden") || strings.Contains(all, "server.conf") {
		t.Error(all)
	}
}

func TestGoModRepeatsWhatTheFoldersRequireAndReplace(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "my line")
	p := project{
		selection: &selection{outside: []outside{{path: "a.io/line/v2/tcp", dir: dir}, {path: "a.io/far"}}},
		source: &localModule{
			Module: moduleVersion{Path: trellisModule}, Go: "1.26.3", dir: "/src", sums: "a\r\nb\r\n",
			Require: []moduleVersion{{"a.io/lib", "v1.0.0"}},
		},
		local: []*localModule{{
			Module: moduleVersion{Path: "a.io/line/v2"}, dir: dir, sums: "b\nc",
			Replace: []replacement{
				{moduleVersion{Path: trellisModule}, moduleVersion{Path: "../elsewhere"}},
				{moduleVersion{Path: "a.io/shared"}, moduleVersion{Path: "./shared"}},
				{moduleVersion{"a.io/old", "v1.0.0"}, moduleVersion{"a.io/fork", "v1.0.1"}},
			},
		}},
	}
	want := fmt.Sprintf(`module broker

go 1.26.3

require (
	a.io/line/v2 v2.0.0
	github.com/trellismq/trellis v0.0.0
)

replace (
	a.io/line/v2 => %q
	a.io/old v1.0.0 => a.io/fork v1.0.1
	a.io/shared => %q
	github.com/trellismq/trellis => /src
)

require (
	a.io/lib v1.0.0 // indirect
)
`, dir, filepath.Join(dir, "shared"))
	if files := p.files(); files["go.mod"] != want || files["go.sum"] != "a\nb\nc\n" {
		t.Errorf("go.mod:\n%s\ngo.sum:\n%s", files["go.mod"], files["go.sum"])
	}
	if got := p.downloads(); !slices.Equal(got, []string{"a.io/far@latest"}) {
		t.Errorf("downloads %q", got)
	}
}

func TestGoVersionIsThatOfOurGoModule(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../../../go.mod")
	if err != nil || !strings.Contains(string(text), "\ngo "+goVersion+"\n") {
		t.Errorf("go.mod lacks go %s (%v)", goVersion, err)
	}
}

func TestOnlyPublishedVersionsAreDownloaded(t *testing.T) {
	t.Parallel()
	const pseudo = "1.2.4-0.20260102030405-0123456789ab"
	for build, published := range map[buildinfo.Build]bool{
		{Version: "1.2.3", Commit: "0123456"}:       true,
		{Version: pseudo}:                           true, // go install with a branch
		{Version: pseudo, Commit: "0123456"}:        false,
		{Version: "1.2.3+dirty", Commit: "0123456"}: false,
		{Version: "0.0.0-devel"}:                    false,
	} {
		release, err := releaseOf(build)
		if !published {
			expectError(t, err, "development build", "--source DIR")
		} else if err != nil || release != "v"+build.Version {
			t.Errorf("%v: got %q, %v", build, release, err)
		}
	}
}

func TestKeptProjectOverwritesNothing(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "new", "project")
	files := map[string]string{"go.mod": "module", "main.go": "package"}
	for range 2 { // the same project may be written again
		if err := writeFiles(dir, files); err != nil {
			t.Fatal(err)
		}
	}
	edited := write(t, filepath.Join(dir, "main.go"), "edited")
	files["go.sum"] = ""
	expectError(t, writeFiles(dir, files), edited, "not overwritten")
	text, _ := os.ReadFile(edited)
	if entries, _ := os.ReadDir(dir); string(text) != "edited" || len(entries) != 2 {
		t.Errorf("main.go is %q, and the folder has %v", text, entries)
	}
}

func TestOutputReplacesOnlyAProgram(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, path := range []string{os.Args[0], filepath.Join(dir, "new"), write(t, filepath.Join(dir, "empty"), "")} {
		if err := checkOutput(path); err != nil {
			t.Error(err)
		}
	}
	expectError(t, checkOutput(write(t, filepath.Join(dir, "server.conf"), "port: 1")), "is no program")
	expectError(t, checkOutput(dir), "is a folder")
	expectError(t, checkOutput(filepath.Join(dir, "new")+"/"), "is a folder")
	expectError(t, checkOutput(os.DevNull), "no regular file")
}

func TestProgramForAnotherPlatformIsReportedAsUnchecked(t *testing.T) {
	t.Parallel()
	b := builder{config: "server.conf"}
	verdict, err := b.check(t.Context(), "absent", "plan9/arm")
	if err != nil || verdict != "NOT checked, because it is for plan9/arm" {
		t.Errorf("got %q, %v", verdict, err)
	}
}

func TestMissingToolchainIsNamed(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	b := builder{output: filepath.Join(t.TempDir(), "broker")}
	expectError(t, b.build(t.Context()), "needs Go "+goVersion, "https://go.dev/dl")
}
