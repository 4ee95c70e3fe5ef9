//go:build integration && unix

package commands

import (
	"bytes"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

var advisedEntries = regexp.MustCompile("`([^`]* move_from: [^`]*)`")

// advisedConfig returns the configuration with the storage block that a message suggests.
func advisedConfig(t *testing.T, message string) string {
	t.Helper()
	found := advisedEntries.FindStringSubmatch(message)
	if found == nil {
		t.Fatalf("no settings in %s", message)
	}
	secrets := strings.NewReplacer("key: ...", "key: k", "seal: ...", "seal { key: k }")
	return plainJetStream + "storage { " + secrets.Replace(found[1]) + " }"
}

func (s *swap) plainFiles() []string {
	return slices.DeleteFunc(filesIn(s.t, s.dir), func(path string) bool {
		content, _ := os.ReadFile(path)
		return !bytes.Contains(content, []byte("confidential"))
	})
}

// sealAsAdvised adds a key, and follows the error of the start.
func sealAsAdvised(t *testing.T, plain, keyed string) (s *swap, config string) {
	s = newSwap(t, plain)
	s.Stop()
	refused := server.Launch(t, server.Options{Config: keyed, Dir: s.dir})
	refused.Wait()
	config = advisedConfig(t, refused.Stderr())
	s.start(config)
	s.WaitFor(`has moved to store "sealed"`)
	return s, config
}

const keyedJetStream = "jetstream { store_dir: data, key: k }\n"

func TestAdviceForANewKeyLeavesNoPlainMessageInTheImplicitStore(t *testing.T) {
	t.Parallel()
	for name, step := range map[string]func(s *swap, config string){
		"move":   func(*swap, string) {},
		"reload": func(s *swap, config string) { s.Reload(config) },
		"stop":   func(s *swap, _ string) { s.Stop() },
		"crash": func(s *swap, config string) {
			s.Kill()
			s.start(config)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, config := sealAsAdvised(t, plainJetStream, keyedJetStream)
			step(s, config)
			if files := s.plainFiles(); len(files) > 0 {
				t.Errorf("plain messages remain in %v", files)
			}
			if name == "stop" {
				s.start(config)
			}
			s.expect("OLD")
		})
	}
}

func TestAdviceForANewKeySealsANamedStore(t *testing.T) {
	t.Parallel()
	for _, keyed := range []string{
		keyedJetStream + liteBlock, plainJetStream + strings.Replace(liteBlock, ".db", ".db, seal { key: k }", 1),
	} {
		s, _ := sealAsAdvised(t, plainJetStream+liteBlock, keyed)
		s.expect("OLD")
		s.store(t, "inspect", "--store", "sealed").expect(t, succeeds, "sealed: true", "stream $G/OLD")
	}
}

func TestAdviceForARenamedStoreGivesItsDataTheNewName(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{"driver: file, dir: main", "driver: sqlite, file: lite.db"} {
		for _, restart := range []bool{false, true} {
			s := newSwap(t, plainJetStream+"storage { old { "+settings+" } }")
			renamed := plainJetStream + "storage { new { " + settings + " } }"
			if restart {
				s.Stop()
				s.start(renamed)
				s.Stop()
				s.start(advisedConfig(t, s.Stderr()))
			} else {
				s.Reload(advisedConfig(t, s.Reload(renamed).Text))
			}
			s.WaitFor(`Store "old" has moved to store "new"`)
			s.expect("OLD")
		}
	}
}

func TestErasureOfTheImplicitStoreSparesAStoreInItsFolders(t *testing.T) {
	t.Parallel()
	for _, dir := range []string{"data/journal", "data/segments/sealed"} {
		s := newSwap(t, plainJetStream)
		s.Stop()
		config := plainJetStream +
			`storage { sealed { driver: file, dir: "` + dir + `", seal { key: k }, move_from: default } }`
		s.start(config)
		s.WaitFor("Deleted the unencrypted files")
		s.Stop()
		if files := s.plainFiles(); len(files) > 0 {
			t.Errorf("plain messages remain in %v", files)
		}
		s.start(config)
		s.expect("OLD")
	}
}
