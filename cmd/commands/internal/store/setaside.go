package store

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
)

// restoreNewer restores the backup of a store that had replaced a damaged one, whose files are now back in place.
func (s *storeSet) restoreNewer(ctx context.Context, cmd *cli.Command, file io.ReadSeeker, to target) error {
	progress := newBar(cmd.Root().ErrWriter)
	setAside := s.catalogue.SetAside(to.store.Name())
	report, kept, err := transfer.RestoreNewer(ctx, file, to.Target, setAside, progress.show)
	progress.end()
	if err != nil {
		return err
	}
	if err := to.store.EndIncarnation(ctx); err != nil {
		return err
	}
	for _, id := range to.missing {
		if slices.Contains(kept, store.StreamOfLog(id)) { // only the copy in the backup has this log
			if err := s.catalogue.Forget(id); err != nil {
				return err
			}
		}
	}
	labels := s.labels()
	for _, id := range kept {
		reason := "it has later messages than the backup"
		if slices.Contains(setAside, id) {
			reason = "it was set aside"
		}
		log := id.MessageLog()
		fmt.Fprintf(cmd.Root().Writer, "kept %s: %s\n", cmp.Or(labels[log], log.String()), reason)
	}
	printReport(cmd, "restored", report)
	return s.recordLocations(to.store, report)
}
