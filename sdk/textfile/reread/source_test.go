package reread

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestEachUseGetsTheLatestCredentialsThatCouldBeRead(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "password")
	read := func() ([]byte, error) { return os.ReadFile(file) }
	if _, err := Open(read); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("Open without the file: %v", err)
	}
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("first")
	source, err := Open(read)
	if err != nil {
		t.Fatal(err)
	}
	refused := errors.New("refused")
	logIn := func(want string) error {
		return source.Use(func(password []byte) error {
			if string(password) != want {
				return refused
			}
			return nil
		})
	}
	write("second")
	if err := logIn("second"); err != nil {
		t.Errorf("after the file was replaced: %v", err)
	}
	if err := logIn("first"); err != refused {
		t.Errorf("the replaced password: %v, want a plain refusal", err)
	}
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if err := logIn("second"); err != nil {
		t.Errorf("while the file is missing: %v", err)
	}
	if err := logIn("third"); !errors.Is(err, refused) || !strings.Contains(err.Error(), file) {
		t.Errorf("a refusal while the file is missing: %v, want both causes", err)
	}
}
