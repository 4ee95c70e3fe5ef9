package streams

import (
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/sdk/storage"
)

// objectStats returns the figures of a store's objects, or nil if it has no object store.
func objectStats(remote storage.Remote) *monitor.StoreObjects {
	if remote == nil {
		return nil
	}
	s := remote.Status()
	stats := &monitor.StoreObjects{
		Prefix: s.Prefix, Online: s.Failure == nil, Objects: s.Objects, StoredBytes: s.ObjectBytes,
		Backlog: s.Backlog, Erasing: s.Erasing, Borrowed: s.Borrowed, Retained: s.Retained, CacheBytes: s.CacheBytes,
		Puts: s.Puts, Gets: s.Gets, Deletes: s.Deletes, Errors: s.Errors,
		Uploaded: s.Uploaded, Downloaded: s.Downloaded,
	}
	stats.Records, stats.RecordBytes = remote.Held()
	if s.Failure != nil {
		stats.Reason = s.Failure.Error()
	}
	if s.Blocked != nil {
		stats.Blocked = s.Blocked.Error()
	}
	return stats
}
