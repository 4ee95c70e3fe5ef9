package bolt

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// Driver keeps a store in a file of bbolt.
type Driver struct{}

var _ storage.Driver = Driver{}

var (
	file    = option.Text("file").Required().Doc("Path of the file; it is created if it is not there.")
	options = option.NewTable(file)
)

// Describe implements storage.Driver.
func (Driver) Describe() storage.Description {
	return storage.Description{
		Name:         "bbolt",
		Summary:      "one file, by go.etcd.io/bbolt",
		Options:      options,
		Capabilities: storage.Persistent | storage.Exclusive | storage.Local,
		Limits:       storage.Limits{Batch: 64 << 20},
	}
}

// inFlight limits the queued batches, in bytes.
const inFlight = 16 << 20

// lockTimeout is how long Open waits for another process to unlock the file.
const lockTimeout = 200 * time.Millisecond

// Open implements storage.Driver.
func (d Driver) Open(
	ctx context.Context, settings *option.Settings, _ host.Host,
) (storage.Store, storage.Opening, error) {
	f := &boltFile{path: file.Get(settings)}
	var err error
	f.db, err = bbolt.Open(f.path, 0o600, &bbolt.Options{Timeout: lockTimeout, FreelistType: bbolt.FreelistMapType})
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) {
		f.unwritable = err
		f.db, err = bbolt.Open(f.path, 0o600, &bbolt.Options{Timeout: lockTimeout, ReadOnly: true})
	}
	if err != nil {
		return nil, storage.Opening{}, mapError(err, f.path)
	}
	opening, err := f.Reopen(ctx)
	if err != nil {
		return nil, storage.Opening{}, errors.Join(err, f.db.Close())
	}
	return storage.NewSerial(f, opening, d.Describe().Limits, inFlight), opening, nil
}

// mapError converts an error of bbolt to the matching error of package storage.
func mapError(err error, path string) error {
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return fmt.Errorf("%s: %w", path, storage.ErrLocked)
	case errors.Is(err, syscall.ENOSPC):
		return fmt.Errorf("%s: %w", path, storage.ErrFull)
	}
	return fmt.Errorf("%s: %w", path, err)
}
