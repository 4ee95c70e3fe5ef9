package jetstream

import (
	"context"

	"github.com/trellismq/trellis/plugins/streams/replication/deletions"
	"github.com/trellismq/trellis/sdk/storage"
)

// openDeletions returns the deletions that this server has seen, and those that came with restored backups.
func (s *moduleService) openDeletions(ctx context.Context, dir string) *deletions.Record {
	record, err := deletions.Open(dir)
	if err != nil {
		s.Log.Warn("Failed to read the list of deleted streams", "error", err)
	}
	for _, status := range s.Stores().Statuses() {
		opened := s.Stores().Store(status.Name)
		if opened == nil || opened.Description().Capabilities&storage.Local == 0 {
			continue
		}
		reader, _ := opened.Session()
		err := record.AddRestored(ctx, reader)
		_, _ = reader.Close(ctx) // nothing was written
		if err != nil {
			s.Log.Warn("Failed to read the list of deleted streams", "store", status.Name, "error", err)
		}
	}
	return record
}
