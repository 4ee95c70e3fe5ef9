package main

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var releasedFiles = map[string]string{
	"go.mod":                    "module example.test/m\n\ngo 1.26\n",
	"core/a.go":                 "package core\ntype I interface{ M() }\nfunc F(int) {}\n",
	"core/internal/b/b.go":      "package b\nfunc F() {}\n",
	"test/c/c.go":               "package c\nfunc F() {}\n",
	"sdk/guest/guest.go":        "package guest\n",
	"sdk/guest/guest_wasip1.go": "package guest\nfunc Serve() {}\n",
}

// module writes the released files with some of them replaced, and returns the directory.
func module(t *testing.T, changed map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	files := maps.Clone(releasedFiles)
	maps.Copy(files, changed)
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestOnlyIncompatibleChangesOfPublicPackagesFail(t *testing.T) {
	t.Parallel()
	snapshot := filepath.Join(t.TempDir(), "released.zip")
	if err := record(module(t, nil), snapshot); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct{ name, file, text, want string }{
		{"added function", "core/new.go", "package core\nfunc G() {}\n", ""},
		{"internal package", "core/internal/b/b.go", "package b\n", ""},
		{"test package", "test/c/c.go", "package c\n", ""},
		{"removed function", "core/a.go", "package core\ntype I interface{ M() }\n", "core.F: removed"},
		{"added method", "core/a.go", "package core\ntype I interface{ M(); N() }\nfunc F(int) {}\n", "I.N: added"},
		{"removed guest function", "sdk/guest/guest_wasip1.go", "package guest\n", "guest.Serve: removed"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			var report strings.Builder
			err := check(&report, module(t, map[string]string{test.file: test.text}), snapshot)
			var want error
			if test.want != "" {
				want = errIncompatible
			}
			if !errors.Is(err, want) || !strings.Contains(report.String(), test.want) {
				t.Errorf("got %v, want %v and %q in:\n%s", err, want, test.want, &report)
			}
		})
	}
}

func TestInternalTypesMayMove(t *testing.T) {
	t.Parallel()
	for change, want := range map[string]bool{
		"F: changed from func(*m/internal/a.T) to func(*m/internal/layer/a.T)":      true,
		"F: changed from func(*m/internal/a.T) to func(*m/internal/layer/a.T, int)": false,
		"F: changed from func(*m/internal/a.T) to func(*m/internal/a.U)":            false,
		"F: changed from func(*m/core/a.T) to func(*m/core/layer/a.T)":              false,
		"F: removed": false,
	} {
		if got := movesInternalType(change); got != want {
			t.Errorf("%s: got %v", change, got)
		}
	}
}
