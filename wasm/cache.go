package wasm

import (
	"os"
	"path/filepath"
	"sync"
	"time"
)

// Each module has a folder of compiled code. That of a deployed module is deleted with its last program, and
// cache_files.go has the rule for the others. A server that stops leaves the folders for its next start.

const (
	deployedCache = "deployed"
	// staleCache is how long after its last use a folder is deleted that no program of this process uses, such as that
	// of a module which was removed while the server was down.
	staleCache = 7 * 24 * time.Hour
)

// cacheUsers counts the programs of this process by the folder of their deployed module.
var cacheUsers = struct {
	sync.Mutex
	byDir map[string]int
}{byDir: make(map[string]int)}

// cacheDir returns the folder for the guest's compiled code, or "" for none.
func (g *guest) cacheDir() string {
	switch {
	case g.cache == "":
		return ""
	case g.digest == "":
		return filepath.Join(g.cache, "wasm", filesCache, g.sum.String())
	}
	return filepath.Join(g.cache, "wasm", deployedCache, g.digest)
}

// holdCache returns cacheDir, and a function that ends its use.
func (g *guest) holdCache() (dir string, release func()) {
	dir = g.cacheDir()
	if dir == "" {
		return "", func() {}
	}
	if g.digest == "" {
		claimCache(dir, g.file)
		return dir, func() {}
	}
	cacheUsers.Lock()
	defer cacheUsers.Unlock()
	cacheUsers.byDir[dir]++
	now := time.Now()
	_ = os.Chtimes(dir, now, now) // it may not exist yet
	deleteStaleLocked(filepath.Dir(dir))
	// The delay keeps the folder if the process is closing its transforms in order to exit.
	return dir, func() { time.AfterFunc(unloadDelay, func() { releaseCache(dir) }) }
}

func releaseCache(dir string) {
	cacheUsers.Lock()
	defer cacheUsers.Unlock()
	cacheUsers.byDir[dir]--
	if cacheUsers.byDir[dir] == 0 {
		delete(cacheUsers.byDir, dir)
		_ = os.RemoveAll(dir) // what is left becomes stale
	}
}

func deleteStaleLocked(parent string) {
	entries, _ := os.ReadDir(parent) // it may not exist yet
	for _, entry := range entries {
		dir := filepath.Join(parent, entry.Name())
		if cacheUsers.byDir[dir] == 0 && isStale(entry) {
			_ = os.RemoveAll(dir) // the next compilation tries again
		}
	}
}
