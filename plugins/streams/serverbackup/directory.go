package serverbackup

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/trellismq/trellis/plugins/streams/store/transfer"
)

const (
	// formatOffset is where the content of the first entry begins, after its header and name.
	formatOffset = int64(entryHeaderSize + len(formatEntry))
	// maxManifest is the size, in bytes, above which a manifest is damaged.
	maxManifest = 64 << 20
)

// Is reports whether a file begins like the backup of a server, and not like that of one store.
func Is(file io.ReaderAt) bool {
	start := make([]byte, len(entrySignature))
	_, _ = file.ReadAt(start, 0) // reading it as the other kind reports the error
	return string(start) == entrySignature
}

// FindPart returns the backup of one store out of that of a server. It verifies no part, so damage in the others does
// not matter.
func FindPart(file io.ReaderAt, size int64, store string) (*io.SectionReader, error) {
	d, err := readDirectory(file, size)
	if err != nil {
		return nil, err
	}
	for _, part := range d.Parts {
		if part.Store != store {
			continue
		}
		entry := d.entries[part.entry()]
		offset, err := entry.DataOffset()
		if err != nil {
			return nil, damaged(err)
		}
		return io.NewSectionReader(file, offset, int64(min(entry.CompressedSize64, uint64(size)))), nil
	}
	return nil, d.lacks(store)
}

func (m *Manifest) lacks(store string) error {
	return fmt.Errorf("it has no store %q, only %v", store, m.Parts)
}

// directory is the list of entries at the end of a backup, with the manifest.
type directory struct {
	Manifest
	entries map[string]*zip.File
}

func damaged(cause error) error { return fmt.Errorf("%w: %w", transfer.ErrDamagedBackup, cause) }

func readDirectory(file io.ReaderAt, size int64) (*directory, error) {
	listing, err := zip.NewReader(file, size)
	if err != nil {
		return nil, damaged(fmt.Errorf("it may be cut short: %w", err))
	}
	d := &directory{entries: make(map[string]*zip.File)}
	for _, entry := range listing.File {
		if entry.Method != zip.Store {
			return nil, compressed(entry.Name)
		}
		d.entries[entry.Name] = entry
	}
	if err := d.checkFormat(); err != nil {
		return nil, err
	}
	text, err := d.readEntry(manifestEntry)
	if err == nil {
		err = json.Unmarshal(text, &d.Manifest)
	}
	if err != nil {
		return nil, damaged(err)
	}
	listed := make(map[string]bool)
	for _, part := range d.Parts {
		if d.entries[part.entry()] == nil || listed[part.Store] {
			return nil, damaged(fmt.Errorf("it does not have %v exactly once", part))
		}
		listed[part.Store] = true
	}
	return d, nil
}

func compressed(entry string) error {
	return damaged(fmt.Errorf("its entry %.80q is compressed", entry))
}

func (d *directory) checkFormat() error {
	line, err := d.readEntry(formatEntry)
	if err != nil {
		return damaged(err)
	}
	// A truncated file may end with a message that holds another backup, whose listing would be found instead.
	if offset, err := d.entries[formatEntry].DataOffset(); err != nil || offset != formatOffset {
		return errCutShort
	}
	return checkFormatLine(line)
}

var errCutShort = damaged(errors.New("it is cut short"))

func checkFormatLine(line []byte) error {
	if string(line) != formatLine {
		return fmt.Errorf("its format %.40q needs a later release", bytes.TrimSpace(line))
	}
	return nil
}

func (d *directory) readEntry(name string) ([]byte, error) {
	if d.entries[name] == nil {
		return nil, fmt.Errorf("it has no entry %q", name)
	}
	entry, err := d.entries[name].Open() // an uncompressed entry has nothing to close
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(entry, maxManifest))
}
