package serverbackup

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/trellismq/trellis/plugins/store/transfer"
)

const (
	zipSignature = "PK\x03\x04"
	// formatOffset is where the content of the first entry begins, after its header and name.
	formatOffset = int64(30 + len(formatEntry))
	// maxManifest is the size, in bytes, above which a manifest is damaged.
	maxManifest = 64 << 20
)

// Is reports whether a file begins like the backup of a server, and not like that of one store.
func Is(file io.ReaderAt) bool {
	start := make([]byte, len(zipSignature))
	_, _ = file.ReadAt(start, 0) // reading it as the other kind reports the error
	return string(start) == zipSignature
}

// Archive is a backup that is open for reading.
type Archive struct {
	Manifest
	entries map[string]*zip.File
	parts   map[string]*io.SectionReader // by store
}

func damaged(cause error) error { return fmt.Errorf("%w: %w", transfer.ErrDamagedBackup, cause) }

// Open reads the manifest of a backup. The parts are checked by [Archive.Verify].
func Open(file io.ReaderAt, size int64) (*Archive, error) {
	listing, err := zip.NewReader(file, size)
	if err != nil {
		return nil, damaged(fmt.Errorf("it may be cut short: %w", err))
	}
	a := &Archive{entries: make(map[string]*zip.File), parts: make(map[string]*io.SectionReader)}
	for _, entry := range listing.File {
		if entry.Method != zip.Store {
			return nil, damaged(fmt.Errorf("its entry %q is compressed", entry.Name))
		}
		a.entries[entry.Name] = entry
	}
	if err := a.checkFormat(); err != nil {
		return nil, err
	}
	text, err := a.readEntry(manifestEntry)
	if err == nil {
		err = json.Unmarshal(text, &a.Manifest)
	}
	if err != nil {
		return nil, damaged(err)
	}
	for _, part := range a.Parts {
		entry := a.entries[part.entry()]
		if entry == nil || a.parts[part.Store] != nil {
			return nil, damaged(fmt.Errorf("it does not have %v exactly once", part))
		}
		offset, err := entry.DataOffset()
		if err != nil {
			return nil, damaged(err)
		}
		a.parts[part.Store] = io.NewSectionReader(file, offset, int64(min(entry.CompressedSize64, uint64(size))))
	}
	return a, nil
}

func (a *Archive) checkFormat() error {
	line, err := a.readEntry(formatEntry)
	if err != nil {
		return damaged(err)
	}
	// A truncated file may end with a message that holds another backup, whose listing would be found instead.
	if offset, err := a.entries[formatEntry].DataOffset(); err != nil || offset != formatOffset {
		return damaged(errors.New("it is cut short"))
	}
	if string(line) != formatLine {
		return fmt.Errorf("its format %.40q needs a later release", bytes.TrimSpace(line))
	}
	return nil
}

func (a *Archive) openEntry(name string) (io.Reader, error) {
	if a.entries[name] == nil {
		return nil, fmt.Errorf("it has no entry %q", name)
	}
	return a.entries[name].Open() // an uncompressed entry has nothing to close
}

func (a *Archive) readEntry(name string) ([]byte, error) {
	entry, err := a.openEntry(name)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(entry, maxManifest))
}

// Reader returns the backup of one store from its start, or nil if there is none of that name.
func (a *Archive) Reader(store string) io.ReadSeeker {
	if a.parts[store] == nil {
		return nil
	}
	return io.NewSectionReader(a.parts[store].Outer())
}

// Verify reads the whole backup, and returns a report for each part.
func (a *Archive) Verify(ctx context.Context, progress func(transfer.Progress)) ([]*transfer.Report, error) {
	var reports []*transfer.Report
	for _, part := range a.Parts {
		report, err := transfer.Inspect(interruptible{ctx, a.Reader(part.Store)}, func(p transfer.Progress) {
			p.Of = part.Records
			progress(p)
		})
		if err != nil {
			return nil, fmt.Errorf("%v: %w", part, err)
		}
		reports = append(reports, report)
	}
	return reports, a.eachAccountFile(func(AccountFile) error { return ctx.Err() })
}

// interruptible is a reader that fails once its context has ended.
type interruptible struct {
	ctx  context.Context
	from io.Reader
}

func (r interruptible) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.from.Read(p)
}
