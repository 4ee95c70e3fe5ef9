package wasm

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/abspath"
)

// Processes share the compiled code of a module's file, so they count its users on disk. Its folder has a claim for
// each path that the module was loaded from. A claim ends when another module is loaded from that path, or the file is
// gone. All errors here cost only space or a compilation.

const (
	filesCache  = "files"
	claimPrefix = "claim-"
)

// claimCache records that dir has the code of a file, and deletes the code that no file needs any more.
func claimCache(dir, file string) {
	file, err := abspath.Of(file)
	if err != nil {
		return
	}
	claim := fmt.Sprintf("%s%x", claimPrefix, sha256.Sum256([]byte(file)))
	_ = os.MkdirAll(dir, 0o700)
	_ = os.WriteFile(filepath.Join(dir, claim), []byte(file), 0o600)
	now := time.Now()
	_ = os.Chtimes(dir, now, now)
	parent := filepath.Dir(dir)
	entries, _ := os.ReadDir(parent)
	for _, entry := range entries {
		other := filepath.Join(parent, entry.Name())
		if other == dir {
			continue
		}
		replaced := os.Remove(filepath.Join(other, claim)) == nil
		if (replaced || isStale(entry)) && !isClaimed(other) {
			_ = os.RemoveAll(other)
		}
	}
}

func isStale(entry fs.DirEntry) bool {
	info, err := entry.Info()
	return err == nil && time.Since(info.ModTime()) > staleCache
}

// isClaimed reports whether a file that has claimed the folder may still exist.
func isClaimed(dir string) bool {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), claimPrefix) {
			continue
		}
		file, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err == nil {
			_, err = os.Stat(string(file))
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return true
		}
	}
	return false
}
