package mirror

import (
	"context"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// The messages in a backup do not tell all that a source has copied: some copies are deleted, and some were made by its
// predecessors. So a backup has the offset and the predecessors of each source.

// restoredSuffix is appended to a source's offset name for the entry with its savedOffset. That is not restored as the
// offset itself, because the backup may have later copies, and the upstream may have been restored too.
const restoredSuffix = " restored"

// Backup is what the sources of a stream have copied, by their offset names. Archives have it in JSON.
type Backup map[string]savedSource

type savedSource struct {
	Offset savedOffset   `json:"offset,omitzero"`
	Copied []copiedRange `json:"copied,omitempty"` // by its predecessors
	Start  *start        `json:"start,omitempty"`  // see predecessor.Start
}

// savedOffset is a source's offset at the beginning of a backup.
type savedOffset struct {
	Identity string `json:"identity"`
	Seq      uint64 `json:"seq"`
	Time     int64  `json:"time"`
	// AsOf is a sequence of the stream itself. The offset covers all copies up to it.
	AsOf uint64 `json:"as_of"`
}

// BackUp reads what the sources of a stream have copied. The caller fixes the last sequence of the backup afterwards,
// so that the result covers no copy beyond that.
func BackUp(ctx context.Context, stream *engine.Stream, c *api.StreamConfig) (Backup, error) {
	b := make(Backup)
	if len(c.Sources) == 0 {
		return b, nil
	}
	asOf := stream.State().Last
	entries, err := engine.SourceOffsets(ctx, stream) // at once, since each read waits for the store
	if err != nil {
		return nil, err
	}
	for _, u := range c.Sources {
		name, err := offsetNameOf(u)
		if err != nil {
			return nil, err
		}
		b[name], err = saveSource(entries, name, asOf)
		if err != nil {
			return nil, err
		}
	}
	return b, nil
}

func saveSource(entries map[string]engine.SourceOffset, name string, asOf uint64) (saved savedSource, err error) {
	saved.Offset, err = saveOffset(entries, name, asOf)
	if err != nil {
		return saved, err
	}
	predecessors, err := decodeEntry[[]predecessor](entries[name+predecessorsSuffix])
	// Their consumers are left out: a restored stream must not delete what the original may still need.
	for _, p := range predecessors {
		if p.Copied != nil {
			saved.Copied = append(saved.Copied, *p.Copied)
		}
		if p.Start != nil {
			saved.Start = p.Start
		}
	}
	return saved, err
}

func saveOffset(entries map[string]engine.SourceOffset, name string, asOf uint64) (savedOffset, error) {
	offset := entries[name]
	switch {
	case offset.Seq == 0:
		// The source has copied nothing since the stream was created or restored.
		return decodeEntry[savedOffset](entries[name+restoredSuffix])
	case offset.Time == 0:
		// The offset is from a migration. Only the time of a stored copy can tell a restored upstream from a new one.
		return savedOffset{}, nil
	}
	return savedOffset{Identity: offset.Identity, Seq: offset.Seq, Time: offset.Time, AsOf: asOf}, nil
}

// Restore stores what the sources of a restored stream have copied. A source that the backup lacks, because the restore
// has another configuration or the archive is from an earlier release, looks for its last copy among the messages.
func (b Backup) Restore(ctx context.Context, stream *engine.Stream, c *api.StreamConfig) error {
	var entries []engine.SourceOffset
	for _, u := range c.Sources {
		name, err := offsetNameOf(u)
		if err != nil {
			return err
		}
		saved := b[name]
		if saved.Offset.Seq > 0 {
			entries = append(entries, newEntry(name+restoredSuffix, saved.Offset))
		}
		if list := saved.predecessors(); len(list) > 0 {
			entries = append(entries, predecessorsEntry(name, list))
		}
	}
	if len(entries) == 0 {
		return nil
	}
	return stream.SetSourceOffsets(ctx, entries)
}

func (s savedSource) predecessors() (list []predecessor) {
	for _, copied := range s.Copied {
		if copied.Exact { // an upstream that is restored too has a new identity, but its sequences and times
			copied.Identity = anyIdentity
		}
		list = append(list, predecessor{Copied: &copied})
	}
	if s.Start != nil {
		list = append(list, predecessor{Start: s.Start})
	}
	return list
}

// offsetNameOf returns the name under which the engine stores the offset of a source.
func offsetNameOf(u *api.StreamSource) (string, error) {
	filters, err := compileFilters(u)
	return sourceLabel(u) + " " + sourceRules(filters), err
}
