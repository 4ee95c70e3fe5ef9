package differential

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var writeFixture = flag.String("fixture", "", "write the changeover fixtures of this nats-server `version`")

// fixtureSettings are the jetstream settings of each kind of fixture.
var fixtureSettings = map[string]string{"stopped": "", "killed-encrypted": "key: secret"}

// fixtureAnswers are the responses of the nats-server that wrote a fixture, after it was restarted on it.
type fixtureAnswers struct {
	Minor              int
	Inventory, Results inventory
}

const fixtureDir, answersFile = "test/compat/differential/testdata/changeover", "answers.json"

// TestWriteChangeoverFixtures is run by hand; see README.md.
func TestWriteChangeoverFixtures(t *testing.T) {
	var answers fixtureAnswers
	if _, err := fmt.Sscanf(*writeFixture, "2.%d.", &answers.Minor); err != nil {
		t.Skip("needs -fixture")
	}
	for kind, settings := range fixtureSettings {
		s := newSite(t, settings)
		old := s.reference()
		old.WaitFor(*writeFixture)
		if fillServer(t, old, answers.Minor); kind == "stopped" {
			old.Stop()
		} else {
			s.awaitConsumerFiles(old)
			old.Kill()
		}
		twin := s.clone(t).reference()
		answers.Inventory, answers.Results = takeInventory(t, twin), continueWork(t, twin, answers.Minor)
		var archive bytes.Buffer
		w := zip.NewWriter(&archive)
		err := errors.Join(
			os.WriteFile(s.path(answersFile), []byte(encode(answers)), 0o600), w.AddFS(os.DirFS(s.path())), w.Close(),
			os.WriteFile(filepath.Join(fixtureDir, *writeFixture+"-"+kind+".zip"), archive.Bytes(), 0o644),
		)
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestChangeoverFromOlderVersions(t *testing.T) {
	t.Parallel()
	paths, err := filepath.Glob(filepath.Join(fixtureDir, "*.zip"))
	if len(paths) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	for _, path := range paths {
		name := strings.TrimSuffix(filepath.Base(path), ".zip")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, kind, _ := strings.Cut(name, "-")
			s := newSite(t, fixtureSettings[kind])
			archive, err := zip.OpenReader(path)
			if err != nil {
				t.Fatal(err)
			}
			defer archive.Close()
			var answers fixtureAnswers
			text, err := fs.ReadFile(archive, answersFile)
			if err := errors.Join(err, json.Unmarshal(text, &answers), os.CopyFS(s.path(), archive)); err != nil {
				t.Fatal(err)
			}
			imported := s.trellis()
			got := takeInventory(t, imported)
			for key, floor := range answers.Inventory { // before 2.15, the floor is 0 until the first acknowledgement
				if strings.HasSuffix(key, "ack_floor.stream_seq") && floor == "0" {
					answers.Inventory[key] = answers.Inventory[strings.Replace(key, "ack_floor", "delivered", 1)]
				}
			}
			// Erasing message 70 of a compressed block has made the block's last message unreadable for that version.
			if key := "shop PACKED message 90"; name == "2.10.27-stopped" && got[key] != "" {
				answers.Inventory[key] = got[key]
			}
			answers.Inventory.require(t, got)
			answers.Results.require(t, continueWork(t, imported, answers.Minor))
		})
	}
}
