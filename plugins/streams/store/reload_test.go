package store

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReloadRefusesAKeyFileThatWouldNotOpenTheStore(t *testing.T) {
	t.Parallel()
	s, path := newServer(t), filepath.Join(t.TempDir(), "key")
	config := fmt.Sprintf(`{ a { driver: fake, seal { key_file: %q, previous: first } } }`, path)
	write := func(key string) {
		if err := os.WriteFile(path, []byte(key), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("first")
	s.load(config)
	write("second") // the next start opens it with the previous key
	s.load(config)
	s.stores.Close(t.Context())
	s.boot()
	s.load(config)
	write("second\r\n")
	s.load(config)
	write("third")
	if _, err := s.prepare(config); !strings.Contains(fmt.Sprint(err), "the next start would fail") {
		t.Errorf("got %v", err)
	}
}
