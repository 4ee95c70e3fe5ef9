package store

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/flush"
)

// flushFallback flushes a store whose driver does not get the request. What survives the driver's process is with the
// operating system, so a sync of the file system makes it survive a power loss too.
type flushFallback struct {
	dirs []string // of the store's data; empty if the server cannot sync it
	sync func(dir string) error
}

// newFlushFallback returns nil if the driver answers the request itself. The store must be open.
func newFlushFallback(p *Planned) *flushFallback {
	if p.origin == "" && slices.Contains(flushingDrivers, p.Driver.Describe().Name) {
		return nil
	}
	f := &flushFallback{sync: syncFileSystem}
	if !canSyncFileSystem {
		return f
	}
	for _, path := range p.Paths() {
		switch info, err := os.Stat(path); {
		case err != nil: // the setting means something else to the driver
		case info.IsDir():
			f.dirs = append(f.dirs, path)
		default:
			f.dirs = append(f.dirs, filepath.Dir(path))
		}
	}
	return f
}

func (s *Store) prepareFlush(p *Planned) {
	fallback := newFlushFallback(p)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flushFallback = fallback
}

// neededFlushFallback returns nil unless a power loss can take what the store has synced, and the driver cannot flush.
func (s *Store) neededFlushFallback() *flushFallback {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.opening.Class != storage.SurvivesProcess {
		return nil
	}
	return s.flushFallback
}

// completeFlush follows a successful Sync of the driver.
func (s *Store) completeFlush(ctx context.Context) error {
	if !flush.Requested(ctx) {
		return nil
	}
	fallback := s.neededFlushFallback()
	if fallback == nil {
		return nil
	}
	for _, dir := range fallback.dirs {
		if err := fallback.sync(dir); err != nil {
			return fmt.Errorf("flushing store %q: %w", s.name, err)
		}
	}
	return nil
}
