package docs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/server"
	"github.com/trellismq/trellis/server/standard"
)

// testedElsewhere matches the pages whose blocks other tests read. core/config compares the excerpts of the first with
// the values beside them, and test/process starts the scenarios.
var testedElsewhere = regexp.MustCompile(
	`^(docs/reference/configuration-language\.md|examples/scenarios/|test/repo/checklist/)`)

var (
	// startsLikeSetting matches a text that begins, after comments, with a key or with a list entry's first key.
	startsLikeSetting = regexp.MustCompile(`^(\s*#.*\n)*\s*(\{\s*)?[a-z][\w.]*\s*[:={\[]`)
	directive         = regexp.MustCompile(`^<!-- config: (.*) -->$`)
)

// placeholder stands for the block in a directive.
const placeholder = "..."

// configuration returns the whole configuration that a block shows, or "" if there is none to check.
func (b block) configuration() (string, error) {
	if match := directive.FindStringSubmatch(b.above); match != nil {
		switch {
		case strings.HasPrefix(match[1], "unchecked, "):
			return "", nil
		case strings.Count(match[1], placeholder) != 1:
			return "", errors.New(`the comment above needs one "..." or "unchecked, REASON"`)
		}
		return strings.Replace(match[1], placeholder, "\n"+b.text, 1), nil
	}
	marked := b.language == "nats" || b.language == "conf" || b.language == "toml"
	unmarked := b.language == "" || b.language == "text"
	if marked || unmarked && startsLikeSetting.MatchString(b.text) {
		return b.text, nil
	}
	return "", nil
}

// check runs -t on a block in the current folder, which must be empty.
func (b block) check(t *testing.T, files standIns) error {
	t.Helper()
	text, err := b.configuration()
	if err != nil {
		return err
	}
	name := "shown.conf"
	if b.language == "toml" {
		name = "shown.toml"
	}
	err = os.WriteFile(name, []byte(files.provide(t, text)), 0o600)
	if err != nil {
		return err
	}
	var output strings.Builder
	process := program.Process{Args: []string{"-t", "-c", name}, Environment: variable, Stdout: &output, Stderr: &output}
	if program.Run(t.Context(), process, standard.With(server.BuiltinDrivers())...) != 0 {
		return errors.New(output.String())
	}
	return nil
}

// enterEmptyFolder makes relative paths, programs and the default store directory independent of the machine.
func enterEmptyFolder(t *testing.T) {
	t.Helper()
	folder := t.TempDir()
	t.Chdir(folder)
	t.Setenv("TMPDIR", folder)
	t.Setenv("PATH", folder)
}

func TestConfigurations(t *testing.T) {
	files := newStandIns(t)
	for _, d := range documents(t) {
		page := filepath.ToSlash(d.path)
		if testedElsewhere.MatchString(page) {
			continue
		}
		_, blocks := split(d.text)
		for _, b := range blocks {
			if text, err := b.configuration(); text == "" && err == nil {
				continue
			}
			t.Run(fmt.Sprintf("%s:%d", page, b.line), func(t *testing.T) {
				enterEmptyFolder(t)
				if err := b.check(t, files); err != nil {
					t.Errorf("%v(for a fragment, see test/README.md#configurations-in-the-docs)", err)
				}
			})
		}
	}
}

func TestWrongConfigurationsAreNoticed(t *testing.T) {
	files := newStandIns(t)
	const entry = `{ name: a, driver: nonesuch, on: publish, subjects: "a" }`
	for want, b := range map[string]block{
		"max_paylod": {text: "# A typo.\nmax_paylod: 1MB\n"},
		"nonesuch":   {above: "<!-- config: transforms: [ ... ] -->", text: entry},
		"REASON":     {above: "<!-- config: unchecked -->", text: "port: 4222"},
	} {
		t.Run(want, func(t *testing.T) {
			enterEmptyFolder(t)
			if err := b.check(t, files); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("error %v", err)
			}
		})
	}
}
