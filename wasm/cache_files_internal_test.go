package wasm

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/artefact"
)

func TestCompiledCodeStaysOnlyWhileAFileNeedsIt(t *testing.T) {
	t.Parallel()
	cache, dir := t.TempDir(), t.TempDir()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	load := func(file, module string) (code string) {
		content, err := os.ReadFile(filepath.Join("testdata", module+".wasm"))
		check(errors.Join(err, os.WriteFile(filepath.Join(dir, file), content, 0o600)))
		p, _, err := readPlugin(t.Context(), &artefact.Artefact{Location: filepath.Join(dir, file), Cache: cache})
		check(err)
		compiled, err := p.compile(t.Context())
		check(err)
		check(compiled.close(t.Context()))
		return p.cacheDir()
	}
	expect := func(what, code string, kept bool) {
		t.Helper()
		if _, err := os.Stat(code); kept != (err == nil) {
			t.Errorf("%s: want it kept: %v, got %v", what, kept, err)
		}
	}
	first := load("a", "stamp")
	load("b", "stamp")
	second := load("a", "gate")
	expect("code that another file has too", first, true)
	third := load("b", "hostile")
	expect("replaced code", first, false)

	shared, longAgo := filepath.Join(cache, "wasm", "wazero-old"), time.Now().Add(-2*staleCache)
	check(errors.Join(os.Mkdir(shared, 0o700), os.Remove(filepath.Join(dir, "b"))))
	for _, code := range []string{second, third, shared} {
		check(os.Chtimes(code, longAgo, longAgo))
	}
	load("c", "stamp")
	expect("old code of an existing file", second, true)
	expect("old code of a deleted file", third, false)
	expect("old code of an earlier release", shared, false)
}

func TestEveryModuleFindsTheCodeOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	cache, longAgo := t.TempDir(), time.Now().Add(-2*staleCache)
	shared := filepath.Join(cache, "wazero-v1")
	err := errors.Join(os.Mkdir(shared, 0o700), os.WriteFile(filepath.Join(shared, "key"), []byte("code"), 0o600),
		os.Chtimes(shared, longAgo, longAgo))
	if err != nil {
		t.Fatal(err)
	}
	for _, module := range []string{"first", "second"} {
		dir := filepath.Join(cache, filesCache, module)
		claimCache(dir, module+".wasm")
		if code, err := os.ReadFile(filepath.Join(dir, "wazero-v1", "key")); string(code) != "code" {
			t.Errorf("the %s module finds %q: %v", module, code, err)
		}
	}
}
