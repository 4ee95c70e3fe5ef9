package file

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/frame"
)

// Driver makes stores in directories.
type Driver struct {
	// Disk is where the files of a store are. If it is nil, the directory that the settings name.
	Disk disk.Disk
	// Space tells how large Disk is and how much of it is free. If it is nil, that is not known.
	Space func() (capacity, free int64)
}

// limits are what the format and the memory for a batch allow.
var limits = storage.Limits{
	Batch:   256 << 20,
	Ops:     1 << 20,
	Record:  128 << 20,
	Subject: frame.MaxSubject,
	Label:   64 << 10,
}

// Describe tells what the driver is.
func (Driver) Describe() storage.Description {
	return storage.Description{
		Name:         "file",
		Summary:      "files in a directory, with one journal for all logs",
		Options:      table,
		Capabilities: storage.Persistent | storage.Exclusive | storage.Local | storage.Erases,
		Limits:       limits,
	}
}

// Open opens the store of a directory, or makes one.
func (d Driver) Open(ctx context.Context, settings *option.Settings, h host.Host) (storage.Store, storage.Opening, error) {
	place, space := d.Disk, d.Space
	if space == nil {
		space = func() (capacity, free int64) { return 0, 0 }
	}
	if place == nil {
		if dir := dirOption.Get(settings); storage.ExistingRequired(ctx) && vacant(dir) {
			return nil, storage.Opening{}, fmt.Errorf("%w in %s", storage.ErrNoStore, dir)
		}
		directory, err := disk.At(dirOption.Get(settings))
		if err != nil {
			return nil, storage.Opening{}, err
		}
		place = directory
		space = directory.Space
	}
	if err := refuseForeign(place); err != nil {
		return nil, storage.Opening{}, err
	}
	unlock, err := place.Lock(lockName)
	if errors.Is(err, disk.ErrLocked) {
		return nil, storage.Opening{}, fmt.Errorf("%w: %s", storage.ErrLocked, place.Place(""))
	}
	if err != nil {
		return nil, storage.Opening{}, err
	}
	capacity, _ := space()
	s := newStore(ctx, configure(settings, capacity), place, h.Log())
	s.gauge.space = space
	initial := s.budget(nil)
	opening, err := s.start(ctx)
	if err != nil {
		return nil, storage.Opening{}, errors.Join(err, s.release(), unlock())
	}
	s.unlock = unlock
	opening.Gauge = s.Crowded
	if initial.limited {
		opening.BatchBytes = int(min(initial.overhead/16, int64(limits.Batch)))
	}
	return s, opening, nil
}

// vacant reports whether a directory lacks both folders that every store has.
func vacant(dir string) bool {
	_, journal := os.Stat(filepath.Join(dir, journalDir))
	_, segments := os.Stat(filepath.Join(dir, segmentsDir))
	return errors.Is(journal, fs.ErrNotExist) && errors.Is(segments, fs.ErrNotExist)
}
