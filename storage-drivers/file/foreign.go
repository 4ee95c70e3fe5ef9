package file

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

// ErrForeign is returned for a directory with streams of nats-server that the server has not imported.
var ErrForeign = errors.New("the directory holds streams of nats-server, and is left untouched; to import them, " +
	"start the server with JetStream and the store_dir that nats-server had, which is the folder above 'jetstream'; " +
	"or use another directory, and copy them with 'nats stream backup' and 'nats stream restore'")

// refuseForeign looks for the layout of nats-server, jetstream/ACCOUNT/streams/STREAM, or a lower part of it. The
// server creates the import record before it opens a store beside streams that it imports.
func refuseForeign(d disk.Disk) error {
	if has(d, "", storedir.ImportRecord, false) {
		return nil
	}
	for _, dir := range []string{"jetstream", "", "streams"} {
		entries, err := d.List(dir)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return fmt.Errorf("reading %s: %w", d.Place(dir), err)
		}
		for _, account := range entries {
			if account.Dir && hasEntries(d, path.Join(dir, account.Name), "streams") ||
				has(d, path.Join(dir, account.Name), "meta.inf", false) {
				return fmt.Errorf("%s: %w", d.Place(path.Join(dir, account.Name)), ErrForeign)
			}
		}
	}
	if has(d, "", "meta.inf", false) && has(d, "", "msgs", true) {
		return fmt.Errorf("%s: %w", d.Place(""), ErrForeign)
	}
	return nil
}

// hasEntries reports whether dir has a directory of that name that is not known to be empty. nats-server leaves an
// empty one for an account without file streams, and then there is nothing to import.
func hasEntries(d disk.Disk, dir, name string) bool {
	if !has(d, dir, name, true) {
		return false
	}
	entries, err := d.List(path.Join(dir, name))
	return err != nil || len(entries) > 0
}

// has reports whether dir is a directory with an entry of that name and kind.
func has(d disk.Disk, dir, name string, isDir bool) bool {
	entries, err := d.List(dir)
	if err != nil {
		return false
	}
	for _, entry := range entries {
		if entry.Name == name && entry.Dir == isDir {
			return true
		}
	}
	return false
}
