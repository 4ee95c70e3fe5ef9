package changeover

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/migration/importstate"
	"github.com/trellismq/trellis/plugins/migration/natsstore"
)

// inspect runs Inspect on a store directory with the given files.
func inspect(t *testing.T, files map[string]string) (*Plan, error) {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return Inspect(Options{Dir: dir, Source: filepath.Join(dir, "jetstream")})
}

const configOfS = "jetstream/A/streams/S/meta.inf"

// The record and the fingerprint in it are stored data: a later version must still take this source for unchanged.
func TestARecordOfFormat1IsUnderstood(t *testing.T) {
	t.Parallel()
	const record = `{"format": 1, "generation": "G", "finished": "2026-12-26T08:00:00Z",
		"source": {"A/S": "fd09999a4f13083bc86259a1acca689a"}, "owned": ["000102030405060708090a0b0c0d0e"]}`
	files := map[string]string{
		configOfS: `{"name":"S"}`, "jetstream/A/streams/S/msgs/1.blk": strings.Repeat("block", 20),
		storedir.ImportRecord: record,
	}
	if p, err := inspect(t, files); err != nil || p.Writes() {
		t.Errorf("got %v, %v", p, err)
	}
	files["jetstream/A/streams/S/obs/C/o.dat"] = "x"
	if _, err := inspect(t, files); err == nil || !strings.Contains(err.Error(), "have changed since") {
		t.Errorf("after a change: %v", err)
	}
}

func TestAnUnusableRecordStopsTheStartOnlyBesideASource(t *testing.T) {
	t.Parallel()
	for record, want := range map[string]string{`{"format":2}`: "needs a later version", `{"form`: "is damaged"} {
		files := map[string]string{storedir.ImportRecord: record}
		if p, err := inspect(t, files); p != nil || err != nil {
			t.Errorf("without a source: %v, %v", p, err)
		}
		files[configOfS] = `{"name":"S"}`
		if _, err := inspect(t, files); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAnInterruptedImportNeedsItsSource(t *testing.T) {
	t.Parallel()
	_, err := inspect(t, map[string]string{storedir.ImportRecord: `{"format":1,"owned":["00"]}`})
	if err == nil || !strings.Contains(err.Error(), "its source is gone") {
		t.Errorf("got %v", err)
	}
}

func TestAnImportThatDoesNotFitIsRefused(t *testing.T) {
	t.Parallel()
	read := &natsstore.Stream{State: natsstore.State{Bytes: 300 << 20}}
	for free, fits := range map[int64]bool{310 << 20: false, 420 << 20: true} {
		r := &run{
			StoreDir: "data", FreeBytes: free, Log: slog.New(slog.DiscardHandler),
			jobs: []*job{{read: read, config: new(api.StreamConfig)}},
		}
		if err := r.checkRoom(t.Context()); (err == nil) != fits {
			t.Errorf("with %d bytes free: %v", free, err)
		}
	}
}

func TestAProgramWithoutThisPackageAnswersAsAFinishedServer(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	r := record{Format: recordFormat, Finished: time.Now(), Cluster: clusterRecord{Agreement: "A"}}
	if err := r.write(dir); err != nil {
		t.Fatal(err)
	}
	got, err := importstate.Check(dir, filepath.Join(dir, "jetstream"), nil, true)
	if want := (importstate.Status{Stage: int(finished), Agreement: "A"}); err != nil || got != want {
		t.Errorf("got %+v, error %v", got, err)
	}
	r.Cluster.Placing = true
	if err := r.write(dir); err != nil {
		t.Fatal(err)
	}
	if _, err := importstate.Check(dir, filepath.Join(dir, "jetstream"), nil, true); err == nil {
		t.Error("an import whose streams are not placed counts as finished")
	}
}
