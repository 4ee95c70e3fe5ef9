package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/testrun"
)

func TestMain(m *testing.M) { os.Exit(testrun.Main(m)) }

// A document is a Markdown file of the repository.
type document struct {
	path string // below the top folder
	text string
}

var top = filepath.Join("..", "..", "..")

// documents reads every Markdown file that is ours.
func documents(t *testing.T) []document {
	t.Helper()
	var all []document
	err := filepath.WalkDir(top, func(path string, item fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if name := item.Name(); item.IsDir() && path != top && (strings.HasPrefix(name, ".") || name == "node_modules" || name == "testdata" || name == "target") {
			return filepath.SkipDir
		}
		if filepath.Ext(path) != ".md" {
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		below, err := filepath.Rel(top, path)
		all = append(all, document{below, string(text)})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(all) == 0 {
		t.Fatal("no document found")
	}
	return all
}

var link = regexp.MustCompile(`\]\(([^()\s]+)\)`)

func TestLinks(t *testing.T) {
	for _, d := range documents(t) {
		prose, _ := split(d.text)
		for _, match := range link.FindAllStringSubmatch(prose, -1) {
			target, anchor, _ := strings.Cut(match[1], "#")
			if strings.Contains(target, "://") {
				continue
			}
			path := filepath.Join(top, filepath.Dir(d.path), target)
			if target == "" {
				path = filepath.Join(top, d.path)
			}
			text, err := os.ReadFile(path)
			if info, statErr := os.Stat(path); statErr != nil || (err != nil && !info.IsDir()) {
				t.Errorf("%s: %s does not exist", d.path, match[1])
				continue
			}
			if anchor != "" && !hasHeading(string(text), anchor) {
				t.Errorf("%s: %s has no such heading", d.path, match[1])
			}
		}
	}
}

var notInAnchor = regexp.MustCompile(`[^a-z0-9 _-]`)

// hasHeading reports whether a Markdown text has a heading with this anchor.
func hasHeading(text, anchor string) bool {
	for line := range strings.Lines(text) {
		heading := strings.TrimLeft(line, "#")
		if heading == line || !strings.HasPrefix(heading, " ") {
			continue
		}
		plain := notInAnchor.ReplaceAllString(strings.ToLower(strings.TrimSpace(heading)), "")
		if strings.ReplaceAll(plain, " ", "-") == anchor {
			return true
		}
	}
	return false
}

func TestTheIndexListsEveryPage(t *testing.T) {
	t.Parallel()
	index, err := os.ReadFile(filepath.Join(top, "docs", "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	indexed := regexp.MustCompile(`^(docs/(guides|plugins|reference|design)|(auth|storage)-drivers)/`)
	for _, d := range documents(t) {
		path := filepath.ToSlash(d.path)
		target := strings.TrimPrefix("../"+path, "../docs/")
		if indexed.MatchString(path) && !strings.Contains(string(index), "]("+target+")") {
			t.Errorf("docs/README.md has no link to %s", d.path)
		}
	}
}
