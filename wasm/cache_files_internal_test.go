package wasm

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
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

	longAgo := time.Now().Add(-2 * staleCache)
	check(os.Remove(filepath.Join(dir, "b")))
	for _, code := range []string{second, third} {
		check(os.Chtimes(code, longAgo, longAgo))
	}
	load("c", "stamp")
	expect("old code of an existing file", second, true)
	expect("old code of a deleted file", third, false)
}

func TestOnlyStaleCodeThatNoFileClaimsIsDeleted(t *testing.T) {
	t.Parallel()
	cache, longAgo := t.TempDir(), time.Now().Add(-2*staleCache)
	own := filepath.Join(filesCache, "own")
	kept := map[string]bool{
		"other-old": true, own: true,
		filepath.Join(filesCache, "new"): true, filepath.Join(filesCache, "old"): false,
	}
	for name := range kept {
		dir := filepath.Join(cache, name)
		must(t, errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "code"), []byte("doc.go"), 0o600)))
		if !strings.HasSuffix(name, "new") {
			must(t, os.Chtimes(dir, longAgo, longAgo))
		}
	}
	for range 2 { // the second time, the claim exists, and only its use renews the folder
		must(t, os.Chtimes(filepath.Join(cache, own), longAgo, longAgo))
		claimCache(filepath.Join(cache, own), "gone.wasm")
	}
	claimCache(filepath.Join(cache, filesCache, "next"), "doc.go")
	for name, isKept := range kept {
		_, err := os.Stat(filepath.Join(cache, name))
		want(t, name+" is kept", err == nil, isKept)
	}
}

func TestCodeOfADeployedModuleIsNotStaleWhileItIsUsed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cache := t.TempDir()
		used, other := &guest{cache: cache, digest: "used"}, &guest{cache: cache, digest: "other"}
		must(t, os.MkdirAll(used.cacheDir(), 0o700))
		dir, release := used.holdCache()
		defer release()
		elapse(2 * staleCache)
		_, releaseOther := other.holdCache()
		defer releaseOther()
		info, err := os.Stat(dir)
		must(t, err)
		want(t, "age for other processes", time.Since(info.ModTime()), 2*staleCache)
	})
}
