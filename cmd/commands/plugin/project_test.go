package plugin

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/trellismq/trellis/cmd/commands/plugin/scaffold"
)

func TestNewProjectsAreAdaptedToWindows(t *testing.T) {
	t.Parallel()
	for language, want := range map[string]project{
		"go":         {Artefact: "door.exe", Build: []string{"go", "build", "-trimpath", "-o", "door.exe", "."}},
		"python":     {Artefact: "door.pyz", Build: []string{"python", "kit/build.py", "door.pyz"}},
		"typescript": {Artefact: "door.ts"},
	} {
		folder := filepath.Join(t.TempDir(), "door")
		created := scaffold.Project{Name: "door", Contract: "auth", Language: language}
		if err := created.Write(folder); err != nil {
			t.Fatal(err)
		}
		p, err := openProject(folder)
		if err != nil {
			t.Fatal(err)
		}
		p.adaptToWindows()
		if p.Artefact != want.Artefact || !slices.Equal(p.Build, want.Build) {
			t.Errorf("%s: %q builds %q, want %q to build %q", language, p.Build, p.Artefact, want.Build, want.Artefact)
		}
	}
}
