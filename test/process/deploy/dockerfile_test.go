//go:build integration

package deploy

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/installed"
)

// A stage is what a Dockerfile says of one stage, as far as running it goes.
type stage struct {
	name, from  string
	user        string
	folder      string
	environment []string // NAME=value
	entryPoint  []string
	ports       []string
	copied      []string // COPY instructions
}

// stages reads the Dockerfile. A stage without a name is called "".
func stages(t *testing.T) map[string]*stage {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(top, "deploy", "container", "Dockerfile"))
	if err != nil {
		t.Fatal(err)
	}
	all := make(map[string]*stage)
	var s *stage
	for line := range strings.Lines(string(text)) {
		word, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		if word == "FROM" {
			s = &stage{}
			fields := slices.DeleteFunc(strings.Fields(rest), func(f string) bool { return strings.HasPrefix(f, "--") })
			s.from = fields[0]
			if len(fields) == 3 {
				s.name = fields[2]
			}
			all[s.name] = s
		}
		if s != nil {
			s.read(t, word, rest)
		}
	}
	return all
}

// read notes one instruction.
func (s *stage) read(t *testing.T, word, rest string) {
	t.Helper()
	switch word {
	case "USER":
		s.user = rest
	case "WORKDIR":
		s.folder = rest
	case "ENV":
		s.environment = append(s.environment, strings.Fields(rest)...)
	case "EXPOSE":
		s.ports = append(s.ports, strings.Fields(rest)...)
	case "COPY":
		s.copied = append(s.copied, rest)
	case "ENTRYPOINT":
		if err := json.Unmarshal([]byte(rest), &s.entryPoint); err != nil {
			t.Fatalf("the entry point %s needs a shell: %v", rest, err)
		}
	}
}

func TestDockerfile(t *testing.T) {
	all := stages(t)
	if last := all[""]; last == nil || last.from != "small" {
		t.Errorf("without a target, %+v is built, not the small variant", last)
	}
	small, shell := all["small"], all["shell"]
	if small == nil || shell == nil {
		t.Fatalf("the variants small and shell are not both there: %v", all)
	}
	if small.from != "scratch" {
		t.Errorf("the small variant has what %s has", small.from)
	}
	if !slices.Equal(small.ports, []string{"4222", "6222", "8222"}) {
		t.Errorf("declared ports %v", small.ports)
	}
	if user, _, _ := strings.Cut(small.user, ":"); user == "" || user == "0" || user == "root" {
		t.Errorf("runs as %q", small.user)
	}
	variant := *shell
	variant.name, variant.from = small.name, small.from
	if got, want := asText(t, variant), asText(t, *small); got != want {
		t.Errorf("the variants differ in more than the shell:\n%s\n%s", got, want)
	}
}

func asText(t *testing.T, s stage) string {
	t.Helper()
	text, err := json.Marshal([]any{s.user, s.folder, s.environment, s.entryPoint, s.ports, s.copied})
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestDockerfileLint(t *testing.T) {
	lint := installed.Command(t, "hadolint", filepath.Join(top, "deploy", "container", "Dockerfile"))
	out, err := lint.CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
