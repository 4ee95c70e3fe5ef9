package wasm

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"os"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/test/kit/proptest"
	"github.com/trellismq/trellis/wasm/fuel"
)

func TestAMeteredModuleIsReadBackWholeOrNotAtAll(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		m := &meteredModule{
			Program: rapid.String().Draw(t, "program"), Cost: fuel.Cost{Code: rapid.Int64().Draw(t, "code")},
			sliced: rapid.SliceOfN(rapid.Byte(), 1, 100).Draw(t, "module"),
		}
		content := m.encode()
		if got := decodeMetered(content); !reflect.DeepEqual(got, m) {
			t.Fatalf("got %+v", got)
		}
		at := rapid.IntRange(0, len(content)-1).Draw(t, "at")
		content[at] ^= rapid.ByteMin(1).Draw(t, "damage")
		if decodeMetered(content) != nil || decodeMetered(content[:at]) != nil {
			t.Fatal("damaged content was accepted")
		}
	})
}

func FuzzDecodeMetered(f *testing.F) {
	f.Add((&meteredModule{Program: "p", sliced: []byte("\x00asm")}).encode())
	f.Fuzz(func(t *testing.T, content []byte) {
		if m := decodeMetered(content); m != nil && !bytes.Equal(decodeMetered(m.encode()).sliced, m.sliced) {
			t.Errorf("%q changes", content)
		}
	})
}

// largeModule returns a module that needs grants, with a custom section that makes it worth caching.
func largeModule(t *testing.T) []byte {
	module, err := os.ReadFile("testdata/granted.wasm")
	if err != nil {
		t.Fatal(err)
	}
	section := append([]byte("\x03pad"), make([]byte, minCachedModule)...)
	return append(binary.AppendUvarint(append(module, 0), uint64(len(section))), section...)
}

func TestACachedModuleIsNotMeteredAgainButStillChecked(t *testing.T) {
	t.Parallel()
	module, cache := largeModule(t), t.TempDir()
	granted := `"grants": {"clock": true, "random": true, "log": true, "metrics": true, "state": 200, "files": "."}`
	load := func(members string) (*guest, error) {
		settings, err := conformance.Settings(t, optionsTable, "{"+members+"}")
		if err != nil {
			t.Fatal(err)
		}
		a := &artefact.Artefact{Name: "test", Settings: settings, Cache: cache}
		return newGuest(t.Context(), a, module, sha256.Sum256(module))
	}
	first, err := load(granted)
	if err != nil {
		t.Fatal(err)
	}
	p, err := first.compile(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer p.close(t.Context()) //nolint:errcheck // it has no instance
	kept := first.readMetered()
	if kept == nil || !bytes.Equal(kept.sliced, first.sliced) || kept.Cost != first.cost {
		t.Fatal("the metered module is not in the cache")
	}
	if g, err := load(""); err != nil || len(g.missing) == 0 { // for which Load refuses it
		t.Errorf("without grants, none is missing: %v", err)
	}
	if _, err := kept.estimate(module, kept.Cost.Peak()-1); err == nil {
		t.Error("a limit below its cost admits it")
	}
	kept.sliced = []byte("from the cache")
	for program, used := range map[string]bool{thisProgram(): true, "another build": false} {
		kept.Program = program
		if err := os.WriteFile(first.meteredPath(), kept.encode(), 0o600); err != nil {
			t.Fatal(err)
		}
		if g, err := load(granted); err != nil || bytes.Equal(g.sliced, kept.sliced) != used {
			t.Errorf("for %s: error %v, want the file to be used: %v", program, err, used)
		}
	}
}

func TestOnlyALargeModuleIsKeptMeteredAndOnlyForItsOwnDigest(t *testing.T) {
	t.Parallel()
	cache := t.TempDir()
	keep := func(sum artefact.Sum, size int) *guest {
		g := &guest{cache: cache, sum: sum, meteredBytes: &meteredBytes{sliced: make([]byte, size)}}
		must(t, os.MkdirAll(g.cacheDir(), 0o700))
		g.keepMetered()
		return g
	}
	large, small := keep(artefact.Sum{1}, minCachedModule), keep(artefact.Sum{2}, minCachedModule-1)
	unknown := keep(artefact.Sum{}, minCachedModule)
	want(t, "kept", []bool{large.readMetered() != nil, small.readMetered() != nil, unknown.readMetered() != nil},
		"[true false false]")
	_, err := large.readMetered().estimate(nil, 0)
	want(t, "error at a limit of its cost", err, nil)
	must(t, os.Rename(large.meteredPath(), small.meteredPath()))
	want(t, "the file of another module is used", small.readMetered() != nil, false)
}
