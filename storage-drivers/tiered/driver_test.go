package tiered

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/storage-drivers/objects/dir"
	"github.com/trellismq/trellis/storage-drivers/sql/sqlite"
	"github.com/trellismq/trellis/test/kit/proptest"
	"github.com/trellismq/trellis/test/kit/testrun"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestMain(m *testing.M) { testrun.Main(m) }

// drained is a driver whose stores upload all they can before they are read. Otherwise the reads race with the uploads.
type drained struct{ *Driver }

type drainedStore struct{ *store }

func (d drained) Open(ctx context.Context, s *option.Settings, h host.Host) (storage.Store, storage.Opening, error) {
	opened, opening, err := d.Driver.Open(ctx, s, h)
	if err != nil {
		return nil, opening, err
	}
	return drainedStore{opened.(*store)}, opening, nil
}

func (s drainedStore) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	for range 5 { // a stopped store uploads nothing
		if state, err := s.localState(ctx, q.Log); err != nil || state.Count <= 1 {
			break
		}
		time.Sleep(time.Millisecond)
	}
	return s.store.Read(ctx, q, f)
}

func TestConformance(t *testing.T) {
	d := New([]storage.Driver{file.Driver{}, memory.Driver{}, sqlite.Driver{}}, dir.Driver{})
	d.Movable = everyLog
	d.tuning = eager
	const objects = `"objects": {"driver": "dir", "dir": "o"}`
	const local = `"local": {"driver": "file", "dir": "l"}`
	run := func(name string, driver storage.Driver, localSettings string) {
		t.Run(name, func(t *testing.T) {
			storagetest.Run(t, storagetest.Suite{
				Driver: driver, Class: storage.SurvivesPower, Slow: true, Workers: 4, Histories: testsize.Pick(6, 60),
				Settings: func(t testing.TB) string {
					root := filepath.ToSlash(t.TempDir())
					return fmt.Sprintf(`{"keep_local": 1, "object_size": "64KB", "local": {%s: %q},
						"objects": {"driver": "dir", "dir": %q, "prefix": "a/b"}}`, localSettings, root+"/l", root+"/o")
				},
				Invalid: map[string]string{
					"nothing":         `{}`,
					"no keep_local":   `{` + local + `,` + objects + `}`,
					"no objects":      `{"keep_local": 1,` + local + `}`,
					"volatile":        `{"keep_local": 1, "local": {"driver": "memory"},` + objects + `}`,
					"no local driver": `{"keep_local": 1, "local": {"dir": "l"},` + objects + `}`,
					"local is a text": `{"keep_local": 1, "local": "file",` + objects + `}`,
					"unknown in local": `{"keep_local": 1, "local": {"driver": "file", "dir": "l", "x": 1},` +
						objects + `}`,
					"prefix escapes": `{"keep_local": 1,` + local +
						`, "objects": {"driver": "dir", "dir": "o", "prefix": "../x"}}`,
				},
			})
		})
	}
	const onFile = `"driver": "file", "segment_size": "1MB", "journal_size": "1MB", "dir"`
	run("file", drained{d}, onFile)
	if testsize.Pick(false, true) {
		run("racing", d, onFile)
		run("sqlite", drained{d}, `"driver": "sqlite", "file"`)
	}
}

func parseKeep(t testing.TB, text string) (keep, error) {
	settings, err := conformance.Settings(t, option.NewTable(keepOption), `{"keep_local": `+text+`}`)
	return keepOption.Get(settings), err
}

func TestKeepLocalTakesASizeADurationOrBoth(t *testing.T) {
	t.Parallel()
	both := keep{16 << 30, 24 * time.Hour}
	for text, want := range map[string]keep{
		`1024`: {size: 1024}, `"16GB"`: {size: 16 << 30}, `"30M"`: {size: 30 << 20}, `"30m"`: {age: 30 * time.Minute},
		`["16GB", "24h"]`: both, `["24h", 17179869184]`: both, `"16GB, 24h"`: both,
		`{"size": "16GB", "age": "24h"}`: both,
	} {
		if got, err := parseKeep(t, text); err != nil || got != want {
			t.Errorf("%s: %+v, %v, want %+v", text, got, err, want)
		}
	}
	for _, text := range []string{`0`, `-1`, `""`, `[]`, `"0s"`, `"-1h"`, `"soon"`, `true`, `[1, 2]`, `["1h", "2h"]`} {
		if _, err := parseKeep(t, text); err == nil || !strings.Contains(err.Error(), "keep_local") {
			t.Errorf("%s: error %v", text, err)
		}
	}
	proptest.Check(t, func(rt *rapid.T) {
		size := rapid.Int64Range(1, 1<<20).Draw(rt, "size") << 10
		want := keep{size, time.Duration(rapid.Int64Min(1).Draw(rt, "age"))}
		if got, err := parseKeep(t, fmt.Sprintf(`"%v %dKB"`, want.age, want.size>>10)); err != nil || got != want {
			rt.Fatalf("%+v, %v, want %+v", got, err, want)
		}
	})
}

func FuzzKeepLocal(f *testing.F) {
	f.Add("16GB, 24h")
	f.Fuzz(func(t *testing.T, text string) {
		var report option.Report
		value := &option.Value{Kind: option.String, Text: text}
		k := readKeep(option.NewNode("keep_local", option.Position{}, value, &report))
		if report.Clean() && (k == keep{} || k.size < 0 || k.age < 0) {
			t.Errorf("%q is accepted as %+v", text, k)
		}
	})
}
