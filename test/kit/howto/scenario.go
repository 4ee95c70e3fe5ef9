package howto

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Pages is the directory of the scenario pages, as seen from a package in test/.
var Pages = filepath.Join("..", "..", "..", "examples", "scenarios")

// Scenario holds the files and commands of one scenario. It is safe for concurrent use.
type Scenario struct {
	page   string
	own    []*entry
	linked []*entry // of the sections that the scenario links to

	mu      sync.Mutex
	used    map[*entry]bool
	skipped bool // a part of the test did not run
}

// Follow is Read for a scenario's main test. That test fails if it ends without having used each of the scenario's
// own files and commands and checked the output shown, unless a part of it was skipped or filtered out.
func Follow(tb testing.TB, number int) *Scenario {
	tb.Helper()
	s := Read(tb, number)
	tb.Cleanup(func() {
		if tb.Failed() || tb.Skipped() || s.skipped || subtestsFiltered() {
			return
		}
		for _, e := range s.own {
			if !s.used[e] {
				tb.Errorf("%s:%d: the test does not use this, or does not check its output", s.page, e.line)
			}
		}
	})
	return s
}

func subtestsFiltered() bool {
	return strings.Contains(flag.Lookup("test.run").Value.String(), "/") ||
		flag.Lookup("test.skip").Value.String() != ""
}

// Read returns the scenario with this number. It fails unless exactly one section has the number, with a command.
func Read(tb testing.TB, number int) *Scenario {
	tb.Helper()
	pages, _ := filepath.Glob(filepath.Join(Pages, "*.md")) // the pattern is valid
	var found []*Scenario
	for _, page := range pages {
		for _, s := range readPage(tb, page) {
			if strings.HasPrefix(s.title, fmt.Sprint(number, ". ")) {
				linked := followLinks(tb, page, s.links)
				found = append(found, &Scenario{page: page, own: s.entries, linked: linked, used: map[*entry]bool{}})
			}
		}
	}
	if len(found) != 1 {
		tb.Fatalf("%s has %d sections for scenario %d, want 1", Pages, len(found), number)
	}
	if !slices.ContainsFunc(found[0].own, func(e *entry) bool { return e.name == "" }) {
		tb.Fatalf("%s: scenario %d has no command", found[0].page, number)
	}
	return found[0]
}

func readPage(tb testing.TB, path string) []*section {
	tb.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		tb.Fatal(err)
	}
	return parse(string(text))
}

// followLinks returns the entries of the sections that the links on a page lead to.
func followLinks(tb testing.TB, page string, links []string) (entries []*entry) {
	tb.Helper()
	for _, target := range slices.Compact(slices.Sorted(slices.Values(links))) {
		path, anchor, _ := strings.Cut(target, "#")
		if path == "" {
			path = filepath.Base(page)
		}
		for _, s := range readPage(tb, filepath.Join(filepath.Dir(page), path)) {
			if s.anchor() == anchor {
				entries = append(entries, s.entries...)
			}
		}
	}
	return entries
}

// command returns the only command that ends with the selector, or else the only one that contains it. The scenario's
// own commands come before linked ones.
func (s *Scenario) command(tb testing.TB, selector string) *entry {
	tb.Helper()
	for _, entries := range [][]*entry{s.own, s.linked} {
		for _, matches := range []func(string, string) bool{strings.HasSuffix, strings.Contains} {
			found := slices.DeleteFunc(slices.Clone(entries), func(e *entry) bool {
				return e.name != "" || !matches(e.text, selector)
			})
			if len(found) > 1 {
				tb.Fatalf("%s: %q selects both %q and %q", s.page, selector, found[0].text, found[1].text)
			}
			if len(found) == 1 {
				return found[0]
			}
		}
	}
	tb.Fatalf("%s: the scenario has no command with %q", s.page, selector)
	return nil
}

func (s *Scenario) use(e *entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used[e] = true
}
