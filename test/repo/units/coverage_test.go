package main

import (
	"go/build"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

const top = "../../.."

// hidden are the packages that go.mod hides from patterns with dots.
var hidden = []string{"plugins/streaming/internal/stantest", "test/process/streamingdaemon"}

// testFile has paths from the top of the repository.
type testFile struct {
	module, folder, name string
	tests                []string
	growsAtFullSize      bool
}

var (
	testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\((?:\)|\w+ \*testing\.[TF]\))`)
	fullSize     = regexp.MustCompile(`testsize\.(Full|FullOnly|Pick)\(`)
)

var findTestFiles = sync.OnceValues(func() (files []testFile, err error) {
	root := os.DirFS(top)
	err = fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		foreign := entry.Name()[0] == '.' ||
			slices.Contains([]string{"testdata", "node_modules", "vendor"}, entry.Name())
		if entry.IsDir() && foreign {
			return fs.SkipDir
		}
		if !strings.HasSuffix(name, "_test.go") {
			return nil
		}
		text, err := fs.ReadFile(root, name)
		file := testFile{
			module: moduleOf(root, name), folder: path.Dir(name), name: entry.Name(),
			growsAtFullSize: fullSize.Match(text),
		}
		for _, match := range testFunction.FindAllSubmatch(text, -1) {
			file.tests = append(file.tests, string(match[1]))
		}
		files = append(files, file)
		return err
	})
	return files, err
})

func moduleOf(root fs.FS, name string) string {
	folder := path.Dir(name)
	if _, err := fs.Stat(root, path.Join(folder, "go.mod")); err == nil || folder == "." {
		return folder
	}
	return moduleOf(root, folder)
}

func (f testFile) compiles(system string, tags ...string) bool {
	context := build.Default
	context.GOOS = system
	context.GOARCH = "amd64"
	context.BuildTags = tags
	matches, err := context.MatchFile(filepath.Join(top, f.folder), f.name)
	return matches && err == nil
}

func (f testFile) isOnlyForWindows() bool {
	return !f.compiles("linux", "integration") && f.compiles("windows", "integration")
}

// call is one go test of a unit.
type call struct {
	unit
	module    string
	packages  []string
	run, skip *regexp.Regexp // nil without the flag
}

func callsOf(units []unit) (calls []call) {
	for _, u := range units {
		for command := range strings.SplitSeq(u.command, "&&") {
			words := strings.Fields(strings.ReplaceAll(command, "'", ""))
			start := slices.IndexFunc(words, func(word string) bool { return word == "go_test" || word == "suite" })
			if start >= 0 && u.shard == 1 {
				calls = append(calls, parseCall(u, words[start:]))
			}
		}
	}
	return calls
}

func parseCall(u unit, words []string) call {
	c := call{unit: u, module: "."}
	for i, word := range words[1:] {
		switch before := words[i]; {
		case before == "-C":
			c.module = word
		case before == "-run":
			c.run = regexp.MustCompile(word)
		case before == "-skip":
			c.skip = regexp.MustCompile(word)
		case strings.HasPrefix(word, "./"):
			prefix, rest, _ := strings.Cut(word, "{")
			choices, suffix, _ := strings.Cut(rest, "}")
			for choice := range strings.SplitSeq(choices, ",") {
				c.packages = append(c.packages, path.Join(c.module, prefix+choice+suffix))
			}
		}
	}
	return c
}

func (f testFile) isIn(pattern string) bool {
	parent, recursive := strings.CutSuffix(pattern, "...")
	below := recursive && strings.HasPrefix(f.folder+"/", parent)
	return pattern == f.folder || below && !slices.Contains(hidden, f.folder)
}

func (c call) compiles(f testFile) bool {
	return c.module == f.module && slices.ContainsFunc(c.packages, f.isIn) && f.compiles("linux", "integration", c.mode)
}

func (c call) selects(test string) bool {
	return (c.run == nil || c.run.MatchString(test)) && (c.skip == nil || !c.skip.MatchString(test))
}

// withoutUnit lists the tests that lack a unit. The gate does not count, because it skips the extended tests. Only a
// simulation may be left to the searches, and a file that uses the full size needs one.
func withoutUnit(units []unit, files []testFile) (missing []string) {
	all := callsOf(units)
	for _, f := range files {
		if f.isOnlyForWindows() {
			continue
		}
		calls := slices.DeleteFunc(slices.Clone(all), func(c call) bool { return !c.compiles(f) })
		for _, test := range f.tests {
			runs := func(c call) bool { return c.selects(test) && (c.tier == full || c.mode == "simulation") }
			if !slices.ContainsFunc(calls, runs) {
				missing = append(missing, f.folder+" "+test)
			}
		}
		if f.growsAtFullSize && !slices.ContainsFunc(calls, func(c call) bool { return c.tier == search }) {
			missing = append(missing, f.folder+"/"+f.name+" at full size")
		}
	}
	return missing
}

func repository(t *testing.T) ([]unit, []testFile) {
	t.Helper()
	r := runner{logs: t.TempDir()}
	if err := r.load(filepath.Join(top, tablePath)); err != nil {
		t.Fatal(err)
	}
	files, err := findTestFiles()
	if err != nil {
		t.Fatal(err)
	}
	return r.units, files
}

func TestEveryTestBelongsToAUnit(t *testing.T) {
	t.Parallel()
	for _, test := range withoutUnit(repository(t)) {
		t.Errorf("%s belongs to no unit; add it to %s", test, tablePath)
	}
}

func TestEveryTestForWindowsRunsUnderWine(t *testing.T) {
	t.Parallel()
	_, files := repository(t)
	script, err := os.ReadFile(filepath.Join(top, ".ci/platforms.sh"))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if len(f.tests) > 0 && f.isOnlyForWindows() && !strings.Contains(string(script), "in_wine "+f.folder+" ") {
			t.Errorf("%s/%s belongs to no unit; add it to test_windows", f.folder, f.name)
		}
	}
}

func TestTestsOfARemovedUnitAreMissed(t *testing.T) {
	t.Parallel()
	units, files := repository(t)
	for row, folder := range map[string]string{
		"clusters": "test/system/jscluster", "long-clusters": "test/system/jscluster", "bench": "bench",
		"streaming": hidden[0], "mistakes": "test/system/simulation",
	} {
		others := filter(units, func(u unit) bool { return u.row != row })
		own := slices.DeleteFunc(slices.Clone(files), func(f testFile) bool { return f.folder != folder })
		if len(withoutUnit(others, own)) == 0 {
			t.Errorf("without the unit %s, no test of %s is missed", row, folder)
		}
	}
}

func TestEveryUnitSelectsTests(t *testing.T) {
	t.Parallel()
	units, files := repository(t)
	for _, c := range callsOf(units) {
		if c.shards > 1 && c.run != nil {
			t.Errorf("%s has shards, which replace its -run", c.row)
		}
		for _, pattern := range c.packages {
			selected := func(f testFile) bool { return f.isIn(pattern) && slices.ContainsFunc(f.tests, c.selects) }
			if !slices.ContainsFunc(files, selected) {
				t.Errorf("%s selects no test in %s", c.row, pattern)
			}
		}
	}
}

func TestTestsOfTheWholeProductNeedATag(t *testing.T) {
	t.Parallel()
	_, files := repository(t)
	for _, f := range files {
		ofProduct := f.module == "." && (strings.HasPrefix(f.folder, "test/") || f.isIn("examples/..."))
		exempt := f.isIn("test/repo/...") || f.isIn("test/uses") || f.isIn("test/uses/dependencies")
		if ofProduct && !exempt && f.compiles("linux") {
			t.Errorf("%s/%s must begin with //go:build integration", f.folder, f.name)
		}
	}
}
