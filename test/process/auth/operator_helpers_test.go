//go:build integration

package auth

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

// aborts expects a start to fail with this text.
func aborts(t *testing.T, config, text string) {
	t.Helper()
	s := server.Launch(t, server.Options{Config: config})
	if code := s.Wait(); code != 1 || !strings.Contains(s.Stderr(), text) {
		t.Errorf("exit code %d, want the text %q in:\n%s\nwith:\n%.300s", code, text, s.Stderr(), config)
	}
}

// write puts a file into a directory.
func write(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
