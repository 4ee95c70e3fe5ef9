package program

import (
	"context"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/trellismq/trellis/server/node"
)

const (
	watchInterval = time.Second
	// maxWatchedFiles bounds the work for each path of reload_on_change.
	maxWatchedFiles = 10_000
)

// watch reloads the configuration when files below the paths have changed and have then stayed the same for one
// interval. It polls, which works on every file system and sees how Kubernetes swaps the links of a volume.
func (h *signalHandler) watch(ctx context.Context, paths []string) {
	if len(paths) == 0 {
		return
	}
	w := &watcher{paths: paths, log: h.log}
	w.seen = w.fingerprint()
	w.loaded = w.seen
	h.goroutines.Go(func() {
		ticker := time.NewTicker(watchInterval)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
			case <-ctx.Done():
				return
			}
			if w.poll() {
				h.log.Noticef("Files of reload_on_change have changed")
				h.dispatch(actionReload)
			}
		}
	})
}

type watcher struct {
	paths        []string
	log          node.Logger
	seen, loaded uint64 // fingerprints at the last poll and at the last reload
	warned       bool
}

// poll reports whether a reload is due.
func (w *watcher) poll() bool {
	previous := w.seen
	w.seen = w.fingerprint()
	if w.seen != previous || w.seen == w.loaded {
		return false
	}
	w.loaded = w.seen
	return true
}

// fingerprint hashes the name, size, time and permissions of each file: a renewed key may become readable only after
// it was written. A path that is missing or unreadable counts as empty.
func (w *watcher) fingerprint() uint64 {
	hash := fnv.New64a()
	for _, path := range w.paths {
		root, err := filepath.EvalSymlinks(path)
		if err != nil {
			continue
		}
		entries := 0
		_ = filepath.WalkDir(root, func(name string, _ fs.DirEntry, _ error) error {
			entries++
			if entries > maxWatchedFiles {
				w.warnOfLimit(path)
				return filepath.SkipAll
			}
			if info, err := os.Stat(name); err == nil && !info.IsDir() {
				fmt.Fprintln(hash, name, info.Size(), info.ModTime().UnixNano(), info.Mode(), isReadable(name))
			}
			return nil
		})
	}
	return hash.Sum64()
}

func (w *watcher) warnOfLimit(path string) {
	if !w.warned {
		w.log.Warnf("reload_on_change watches only the first %d files of %q", maxWatchedFiles, path)
	}
	w.warned = true
}
