package artefact_test

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

func TestManifestThereAndBack(t *testing.T) {
	options := option.NewTable(option.Text("a").Doc("An option."))
	m := artefact.Manifest{
		Version: "1.2",
		Auth: &auth.Description{
			Name: "badge", Summary: "by badge", Options: options,
			Reads:        []auth.AttemptField{auth.ReadsUser, auth.ReadsPassword, auth.ReadsToken, auth.ReadsNKey, auth.ReadsSignature, auth.ReadsJWT, auth.ReadsTLS, auth.ReadsRemote},
			Capabilities: auth.NeedsNonce | auth.Reevaluates | auth.Rereads | auth.ResolvesAccounts | auth.KeepsDocuments | auth.Reviews,
		},
		Transform: &transform.Description{
			Name: "redact", Options: options, Hooks: transform.OnPublish | transform.OnIngest,
			Reads: transform.Subject | transform.Payload | transform.Account, Writes: transform.Payload,
			State: transform.Stateful, Effects: true, Expansion: 4, Capabilities: transform.Waits | transform.Rereads,
		},
		Storage: &storage.Description{
			Name: "diary", Options: options, Limits: storage.Limits{Batch: 7, Key: 3},
			Capabilities: storage.Persistent | storage.Exclusive | storage.Local | storage.Filters | storage.Erases,
		},
	}
	text, err := json.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	var read artefact.Manifest
	if err := json.Unmarshal(text, &read); err != nil {
		t.Fatal(err)
	}
	for _, table := range []*option.Table{read.Auth.Options, read.Transform.Options, read.Storage.Options} {
		if table.Lookup("a") == nil {
			t.Errorf("the option is gone")
		}
	}
	read.Auth.Options, read.Transform.Options, read.Storage.Options = options, options, options
	if !reflect.DeepEqual(read, m) {
		t.Errorf("read  %+v\nwrote %+v\nas %s", read, m, text)
	}
}

func TestManifestOfAuthenticator(t *testing.T) {
	d := auth.Description{
		Name: "badge", Options: option.NewTable(), Reads: []auth.AttemptField{auth.ReadsUser}, Tick: 90 * time.Second,
		CacheKey: []auth.AttemptField{auth.ReadsUser, auth.ReadsClient},
	}
	text, err := json.Marshal(artefact.Manifest{Auth: &d})
	if err != nil {
		t.Fatal(err)
	}
	var read artefact.Manifest
	if err := json.Unmarshal(text, &read); err != nil || !reflect.DeepEqual(read.Auth.CacheKey, d.CacheKey) || read.Auth.Tick != d.Tick {
		t.Errorf("read %+v, %v from %s", read.Auth, err, text)
	}
}

func TestManifestOfLaterVersions(t *testing.T) {
	var m artefact.Manifest
	if err := json.Unmarshal([]byte(`{"colour": "red", "auth": {"name": "x", "capabilities": ["flies", "needs_nonce"]}}`), &m); err != nil {
		t.Fatal(err)
	}
	if m.Auth.Capabilities != auth.NeedsNonce || m.Auth.Options == nil {
		t.Errorf("read %+v", m.Auth)
	}
}

func TestWrongManifests(t *testing.T) {
	for text, want := range map[string]string{
		`{}`:           "no driver",
		`{"auth": {}}`: "no name",
		`{"auth": {"name": "a", "reads": ["x"]}}`:                                  "user, password",
		`{"auth": {"name": "a", "tick": "1ms"}}`:                                   "minimum of one second",
		`{"auth": {"name": "a", "tick": "often"}}`:                                 "often",
		`{"auth": {"name": "a", "cache_key": ["user"]}}`:                           "does not read",
		`{"transform": {"name": "a"}}`:                                             "hooks",
		`{"transform": {"name": "a", "hooks": ["publish"], "dependence": "moon"}}`: "subject+random",
		`{"storage": {"name": "a", "options": [{}]}}`:                              "empty or duplicate name",
	} {
		if err := json.Unmarshal([]byte(text), new(artefact.Manifest)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func TestManifestBesideTheArtefact(t *testing.T) {
	path := filepath.Join(t.TempDir(), "plugin")
	if _, err := artefact.ReadManifest(path); !errors.Is(err, artefact.ErrNoManifest) {
		t.Errorf("without a manifest: %v", err)
	}
	if err := os.WriteFile(artefact.ManifestFile(path), []byte(`{"auth": {"name": "a"}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if m, err := artefact.ReadManifest(path); err != nil || m.Auth.Name != "a" {
		t.Errorf("read %+v, %v", m, err)
	}
}

func TestSums(t *testing.T) {
	path := filepath.Join(t.TempDir(), "plugin")
	if err := os.WriteFile(path, []byte("abc"), 0o600); err != nil {
		t.Fatal(err)
	}
	const abc = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
	sum, err := artefact.ParseSum(abc)
	if err != nil || sum.String() != abc {
		t.Fatalf("%s is read as %v, %v", abc, sum, err)
	}
	a := artefact.Artefact{Location: path, Sum: sum}
	if content, got, err := a.Read(); err != nil || string(content) != "abc" || got != sum {
		t.Errorf("read %q, %v, %v", content, got, err)
	}
	if got, err := a.Digest(); err != nil || got != sum {
		t.Errorf("digest %v, %v", got, err)
	}
	a.Sum[0]++
	if _, err := a.Digest(); !errors.Is(err, artefact.ErrSum) {
		t.Errorf("with another sum: %v", err)
	}
	if _, _, err := a.Read(); !errors.Is(err, artefact.ErrSum) {
		t.Errorf("with another sum: %v", err)
	}
	for _, wrong := range []string{"", abc[1:], abc + "00", "sha256:" + abc, strings.Repeat("0", len(abc))} {
		if _, err := artefact.ParseSum(wrong); err == nil {
			t.Errorf("%q is a checksum", wrong)
		}
	}
}
