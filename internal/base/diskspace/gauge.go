package diskspace

import (
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"time"
)

const (
	// maxReserve is the most space that is kept free, in bytes.
	maxReserve = 512 << 20
	// With more than ampleBytes free, a measurement stays valid for ampleFor.
	ampleBytes = 4 << 30
	ampleFor   = 100 * time.Millisecond
)

// Gauge watches the disk of a store. It reserves a fifth of the store's room, which is its files plus the free space.
// It is safe for concurrent use.
type Gauge struct {
	Paths []string // the store's files and directories; the first must exist
	Log   *slog.Logger
	// Pending returns the bytes that accepted writes have yet to take.
	Pending func() int64
	// Reusable returns the free bytes inside the store's files. It may be nil.
	Reusable func() int64
	// MinReserve raises the reserve of a small disk, to at most three fifths of the room.
	MinReserve int64

	mu      sync.Mutex // guards all below
	ampleAt time.Time
	room    int64
	roomAt  time.Time
	logged  time.Time
}

// Works reports whether the free space can be measured.
func (g *Gauge) Works() bool {
	capacity, _ := Of(g.Paths[0])
	return capacity > 0
}

// Crowded reports whether only the reserve is left.
func (g *Gauge) Crowded() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Since(g.ampleAt) < ampleFor {
		return false
	}
	pending := g.Pending()
	capacity, free := Of(g.Paths[0])
	left := free - pending
	if left > ampleBytes {
		g.ampleAt = time.Now()
	}
	if capacity == 0 || left > maxReserve {
		return false
	}
	if time.Since(g.roomAt) > time.Second {
		g.room = free + Size(g.Paths...)
		g.roomAt = time.Now()
	}
	reserve := min(maxReserve, max(g.room/5, min(g.MinReserve, g.room/5*3)))
	usesReserve := left <= reserve && left > reserve/4
	if usesReserve && g.Reusable != nil {
		left += g.Reusable()
	}
	if left > reserve {
		return false
	}
	if time.Since(g.logged) >= time.Minute {
		g.logged = time.Now()
		g.Log.Error("Storage is nearly full: the remaining space is reserved for removals", "path", g.Paths[0])
	}
	return true
}

// Size returns the bytes of the files at and below the paths. It leaves out those that it cannot read.
func Size(paths ...string) (bytes int64) {
	add := func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return nil
		}
		if info, err := entry.Info(); err == nil {
			bytes += info.Size()
		}
		return nil
	}
	for _, path := range paths {
		if target, err := filepath.EvalSymlinks(path); err == nil {
			_ = filepath.WalkDir(target, add) // add returns no error
		}
	}
	return bytes
}
