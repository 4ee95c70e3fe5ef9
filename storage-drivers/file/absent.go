package file

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"strings"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
	"github.com/trellismq/trellis/storage-drivers/file/internal/image"
	"github.com/trellismq/trellis/storage-drivers/file/internal/journal"
)

// giveUpText is what `trellis doctor` appends to a file to declare that the rest of it will not come back.
const giveUpText = "accept"

// requireFiles fails if a replay needs a file that is absent or cut off. It precedes the replay, which would drop
// acknowledged groups for good, and give the file's name to another.
func (s *Store) requireFiles(ctx context.Context, im *image.Image, from journal.Position, limit uint64) error {
	type extent struct {
		frame.Place
		group uint64
		end   int64
	}
	var extents []extent
	collect := func(g *journal.Group) error {
		return errors.Join(ctx.Err(), image.EachOutOfLine(g.Frames, g.Batches, func(at *frame.Place, end int64) {
			extents = append(extents, extent{*at, g.Number, end})
		}))
	}
	end, err := journal.Replay(s.disk, journalDir, s.id, from, limit, collect, func([]byte) {})
	if err == nil && end.Absent != "" {
		err = s.requireGivenUp(end.Absent)
	}
	if err != nil {
		return err
	}
	missing := im.MissingFiles()
	for _, e := range extents {
		if !missing[e.File] && s.files.Size(e.File) >= e.end {
			continue
		}
		name := s.files.Name(e.File)
		exists, givenUp, err := s.probe(name)
		durable := limit == math.MaxUint64 && e.group <= end.Durable // otherwise a crash may have cut it off
		switch {
		case err != nil:
			return err
		case givenUp:
			im.GiveUp(e.File)
		case missing[e.File] || durable || !exists && e.Linked || s.files.Size(e.File) == 0 && e.HeaderSynced:
			return s.absentError(name)
		}
	}
	return nil
}

func (s *Store) requireGivenUp(name string) error {
	_, givenUp, err := s.probe(name)
	if err != nil || givenUp {
		return err
	}
	return s.absentError(name)
}

// probe reports whether a file exists, and whether it ends with giveUpText.
func (s *Store) probe(name string) (exists, givenUp bool, err error) {
	file, err := s.disk.Open(name, disk.ReadOnly)
	if errors.Is(err, fs.ErrNotExist) {
		return false, false, nil
	}
	if err != nil {
		return false, false, err
	}
	defer file.Close() // it is only read
	size, err := file.Size()
	if err != nil || size == 0 {
		return true, false, err
	}
	tail := make([]byte, min(size, 32))
	if n, err := file.ReadAt(tail, size-int64(len(tail))); n < len(tail) {
		return true, false, fmt.Errorf("reading %s: %w", s.disk.Place(name), err)
	}
	return true, strings.HasSuffix(strings.TrimSpace(string(tail)), giveUpText), nil
}

func (s *Store) absentError(name string) error {
	return &storage.DamageError{
		Where: s.disk.Place(name), Acknowledged: true, Missing: true,
		Why: "a file with the last writes before a crash is missing or cut off. Put it back. To give those " +
			"writes up, run `trellis doctor -c FILE`"}
}
