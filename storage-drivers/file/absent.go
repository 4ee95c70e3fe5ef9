package file

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/image"
	"github.com/trellismq/trellis/storage-drivers/file/journal"
	"github.com/trellismq/trellis/storage-drivers/file/segment"
)

// requireFiles fails if a replay needs a file that is not there. It precedes the replay, which would drop acknowledged
// groups for good, and give the file's name to another.
func (s *Store) requireFiles(ctx context.Context, im *image.Image, from journal.Position, limit uint64) error {
	needed := make(map[uint64]bool)
	collect := func(g *journal.Group) error {
		return errors.Join(image.OutOfLineFiles(g.Frames, g.Batches, needed), ctx.Err())
	}
	end, err := journal.Replay(s.disk, journalDir, s.id, from, limit, collect, func([]byte) {})
	if err != nil {
		return err
	}
	if end.Absent != "" {
		return absentError(end.Absent)
	}
	missing := im.MissingFiles()
	for _, id := range slices.Sorted(maps.Keys(needed)) {
		exists, givenUp, err := s.files.Probe(id)
		switch {
		case err != nil:
			return fmt.Errorf("reading %s: %w", s.files.Place(id), err)
		case givenUp:
			im.GiveUp(id)
		case missing[id] || !exists && needed[id]:
			return absentError(s.files.Place(id))
		}
	}
	return nil
}

func absentError(path string) error {
	return &storage.DamageError{Damage: storage.Damage{
		Where: path, Acknowledged: true, Missing: true,
		Why: "a file with the last writes before a crash is missing. Put it back. To give those writes up, " +
			"create it with the text " + segment.GiveUpText,
	}}
}
