package plugin

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/trellismq/trellis/cmd/commands/internal/plugin/scaffold"
)

func TestNewProjectsAreAdaptedToWindows(t *testing.T) {
	t.Parallel()
	for language, want := range map[string]project{
		"go":         {Artefact: "door.exe", Build: []string{"go", "build", "-o", "door.exe", "."}},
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

func TestOnlyAnUneditedVendorFolderIsBypassed(t *testing.T) {
	t.Parallel()
	p := &project{folder: t.TempDir(), Artefact: "a", Build: []string{"go", "build", "-o", "a", "."}}
	write := func(name, text string) {
		path := filepath.Join(p.folder, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	write("go.mod", "module a\n\ngo 1.26\n\nrequire example.com/kit v0.0.0\n\nreplace example.com/kit => ./kit\n")
	write("main.go", "package main\n\nimport _ \"example.com/kit\"\n")
	write("kit/go.mod", "module example.com/kit\n")
	write("kit/kit.go", "package kit\n")
	if err := p.command(t.Context(), t.Output(), "go", "mod", "vendor").Run(); err != nil {
		t.Fatal(err)
	}
	if got := p.buildArguments(t.Context()); !slices.Contains(got, "-mod=readonly") {
		t.Errorf("with the same sources: %q", got)
	}
	write("vendor/example.com/kit/kit.go", "package kit // patched\n")
	if got := p.buildArguments(t.Context()); !slices.Equal(got, p.Build) {
		t.Errorf("with an edited vendor folder: %q", got)
	}
}
