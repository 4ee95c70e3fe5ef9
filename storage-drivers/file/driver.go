package file

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/readonly"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
)

// Driver opens stores in directories.
type Driver struct {
	// Disk holds the files of the store. If it is nil, the directory in the settings is used.
	Disk disk.Disk
	// Space returns the capacity and the free space of Disk in bytes. If it is nil, both are unknown.
	Space func() (capacity, free int64)
}

// limits follow from the format and from the memory that a batch may take.
var limits = storage.Limits{
	Batch:   256 << 20,
	Ops:     1 << 20,
	Record:  128 << 20,
	Subject: frame.MaxSubject,
	Label:   64 << 10,
}

// Describe returns the driver's name, options, capabilities and limits.
func (Driver) Describe() storage.Description {
	return storage.Description{
		Name:         "file",
		Summary:      "files in a directory, with one journal for all logs",
		Options:      table,
		Capabilities: storage.Persistent | storage.Exclusive | storage.Local | storage.Erases,
		Limits:       limits,
	}
}

// Open opens the store in a directory, or creates one.
func (d Driver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	medium, space := d.Disk, d.Space
	if space == nil {
		space = func() (capacity, free int64) { return 0, 0 }
	}
	if medium == nil {
		if dir := dirOption.Get(settings); storage.ExistingRequired(ctx) && storedir.LacksFileStore(dir) {
			return nil, storage.Opening{}, fmt.Errorf("%w in %s", storage.ErrNoStore, dir)
		}
		directory, err := disk.At(dirOption.Get(settings))
		if err != nil {
			return nil, storage.Opening{}, err
		}
		medium = directory
		space = directory.Space
	}
	if readonly.Requested(ctx) {
		medium = readOnlyDisk{medium}
	}
	if err := refuseForeign(medium); err != nil {
		return nil, storage.Opening{}, err
	}
	unlock, err := medium.Lock(lockName)
	if errors.Is(err, disk.ErrLocked) {
		return nil, storage.Opening{}, fmt.Errorf("%w: %s", storage.ErrLocked, medium.Place(""))
	}
	if err != nil {
		return nil, storage.Opening{}, err
	}
	capacity, _ := space()
	s := newStore(ctx, configure(settings, capacity), medium, h.Log())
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
