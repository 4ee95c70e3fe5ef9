package crashtest

import (
	"errors"
	"io/fs"
	"strings"
	"sync"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

// mistake is a disk that makes a mistake for the store on it.
type mistake struct {
	disk.Disk
	syncs func(name string) syncing // of files
	dirs  syncing

	mu   sync.Mutex
	late []string // files that are still to be synced
}

// syncing is what becomes of a sync.
type syncing uint8

const (
	inTime   syncing = iota
	leftOut          // it is said to be done
	delayed          // likewise; it is done after the next one of another file
	insisted         // if it fails it is tried again, as if that helped
)

func (m *mistake) Open(name string, mode disk.Mode) (disk.File, error) {
	f, err := m.Disk.Open(name, mode)
	return &mistakenFile{f, m, name}, err
}

func (m *mistake) SyncDir(dir string) error {
	if m.dirs == leftOut {
		return nil
	}
	return m.Disk.SyncDir(dir)
}

type mistakenFile struct {
	disk.File
	mistake *mistake
	name    string
}

func (f *mistakenFile) Sync() error {
	m := f.mistake
	m.mu.Lock()
	defer m.mu.Unlock()
	switch m.syncs(f.name) {
	case leftOut:
		return nil
	case delayed:
		m.late = append(m.late, f.name)
		return nil
	}
	err := f.File.Sync()
	if err != nil && m.syncs(f.name) == insisted {
		err = f.File.Sync()
	}
	for _, name := range m.late {
		late, opening := m.Disk.Open(name, disk.Existing)
		switch {
		case errors.Is(opening, fs.ErrNotExist):
		case opening != nil: // the disk fails at times
			err = errors.Join(err, opening)
		default:
			err = errors.Join(err, late.Sync(), late.Close())
		}
	}
	m.late = nil
	return err
}

// makes opens stores on disks that make a mistake.
func makes(open Opener, syncs func(name string) syncing, dirs syncing) Opener {
	return func(d disk.Disk) (storage.Store, storage.Opening, error) {
		return open(&mistake{Disk: d, syncs: syncs, dirs: dirs})
	}
}

// named is what becomes of the syncs of files whose names contain a text.
func named(part string, what syncing) func(name string) syncing {
	return func(name string) syncing {
		if strings.Contains(name, part) {
			return what
		}
		return inTime
	}
}

// finds plays histories until the check finds a mistake.
func finds(t *testing.T, c Check) {
	t.Helper()
	seeds := []uint64{265, 965, 1019} // these begin with a failed sync of the journal, which few histories have
	for seed := range uint64(60) {
		seeds = append(seeds, seed)
	}
	for _, seed := range seeds {
		if err := c.Run(seed); err != nil {
			first, _, _ := strings.Cut(err.Error(), "\n")
			t.Logf("found: %s", first)
			return
		}
	}
	t.Errorf("not found in %d histories", len(seeds))
}

// The check must find mistakes that lose what was acknowledged only if power is lost at the wrong moment.
func TestFindsMistakesOfTheSimpleStore(t *testing.T) {
	for _, planted := range []struct {
		name  string
		syncs func(name string) syncing
		dirs  syncing
	}{
		{"the journal is not synced", named("journal", leftOut), inTime},
		{"snapshots are not synced", named("temporary", leftOut), inTime},
		{"directories are not synced", named("nothing", leftOut), leftOut},
	} {
		t.Run(planted.name, func(t *testing.T) {
			finds(t, Check{Open: openSimple, Work: makes(openSimple, planted.syncs, planted.dirs), Batches: 60, Faults: true, Every: 8, Losses: 1})
		})
	}
}
