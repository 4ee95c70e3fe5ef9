package plugin

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/cmd/commands/internal/plugin/scaffold"
)

func TestTheKitOfEveryLanguageIsRenewed(t *testing.T) {
	t.Parallel()
	for _, language := range scaffold.Languages() {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			folder := t.TempDir()
			must((&scaffold.Project{Name: "geo", Contract: "transform", Language: language}).Write(folder))
			must(os.RemoveAll(filepath.Join(folder, "vendor"))) // which would need a network
			before, err := filepath.Glob(filepath.Join(folder, "*"))
			must(err)
			must(os.Remove(filepath.Join(folder, kitVersionFile)))
			p, err := openProject(folder)
			must(err)
			old, err := p.kit()
			if err != nil || old == nil || old.language != language || old.age <= 0 {
				t.Fatalf("the kit is %+v, %v", old, err)
			}
			stale := filepath.Join(folder, old.path)
			if !isFile(stale) {
				stale = filepath.Join(stale, "removed")
			}
			must(os.WriteFile(stale, []byte("stale"), 0o600))

			must(p.renewKit(t.Context(), io.Discard))
			if text, _ := os.ReadFile(stale); string(text) == "stale" {
				t.Errorf("%s is still the old one", stale)
			}
			if renewed, err := p.kit(); err != nil || renewed.language != language || renewed.age != 0 {
				t.Errorf("the renewed kit is %+v, %v", renewed, err)
			}
			kept := strings.Replace(stale, filepath.Join(folder, old.path), filepath.Join(folder, old.path+".old"), 1)
			if text, err := os.ReadFile(kept); string(text) != "stale" {
				t.Errorf("the edit is lost: %v", err)
			}
			must(os.WriteFile(stale, []byte("again"), 0o600))
			must(p.renewKit(t.Context(), io.Discard))
			must(p.renewKit(t.Context(), io.Discard)) // which has nothing to keep
			if text, _ := os.ReadFile(kept); string(text) != "stale" {
				t.Errorf("the next renewal has changed the first edit to %q", text)
			}
			for _, suffix := range []string{".old", ".old2"} {
				before = append(before, filepath.Join(folder, old.path+suffix))
			}
			slices.Sort(before)
			if after, _ := filepath.Glob(filepath.Join(folder, "*")); !slices.Equal(after, before) {
				t.Errorf("the project has %q, want %q", after, before)
			}
		})
	}
}
