package hostservice

import (
	"maps"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
)

// entryOverhead is the memory of an entry beside its key and value, in bytes.
const entryOverhead = 128

// entry is the last message of a key.
type entry struct {
	value   []byte
	seq     uint64
	expires int64 // Unix nanoseconds; 0 for never
	deleted bool  // the message is a delete or purge marker
}

func (e *entry) size(key string) int64 { return int64(len(key) + len(e.value) + entryOverhead) }

// isGone reports whether the entry has expired by now, or its sequence is below first.
func (e *entry) isGone(first uint64, now int64) bool {
	return e.seq < first || e.expires != 0 && e.expires <= now
}

// table has an entry for each live key of a bucket, and counts the other subjects of its stream. See markers.go.
type table struct {
	entries    map[string]entry
	bytes      int64 // of entries
	peak       int   // the most entries that the map has held
	superseded int   // how many entries have been replaced or removed
	markers    markerSet

	lease    *budget.Lease
	charged  int64 // to lease
	reserved int64 // the least to charge, while the table is being loaded

	// For authenticators:
	confirmed time.Time        // the last moment at which the table is known to have been current
	changed   func(key string) // nil until look-ups use the table
}

func (t *table) noteChange(key string) {
	if t.changed != nil {
		t.changed(key)
	}
}

// charge makes the lease cover the table.
func (t *table) charge() error {
	due := max(t.bytes+t.markers.bytes, t.reserved)
	t.lease.Return(max(t.charged-due, 0))
	err := t.lease.Take(max(due-t.charged, 0))
	if err == nil {
		t.charged = due
	}
	return err
}

// put records the last message of a key.
func (t *table) put(key string, e entry) {
	t.remove(key)
	t.markers.remove(key)
	if e.deleted {
		t.markers.add(key, e)
		return
	}
	t.entries[key] = e
	t.bytes += e.size(key)
	t.peak = max(t.peak, len(t.entries))
	t.noteChange(key)
}

// remove removes the entry of a key, if it has one.
func (t *table) remove(key string) {
	if old, ok := t.entries[key]; ok {
		delete(t.entries, key)
		t.bytes -= old.size(key)
		t.superseded++
		t.noteChange(key)
	}
}

// removeBefore removes the entries and markers that have expired by now, or whose sequence is below first.
func (t *table) removeBefore(first uint64, now int64) {
	for key, e := range t.entries {
		if e.isGone(first, now) {
			t.remove(key)
		}
	}
	for key, e := range t.markers.kept {
		if e.isGone(first, now) {
			t.markers.remove(key)
		}
	}
}

// compact replaces the map once most of its entries are gone, because a Go map never shrinks.
func (t *table) compact() {
	if len(t.entries) < t.peak/4 {
		t.entries = maps.Collect(maps.All(t.entries))
		t.peak = len(t.entries)
	}
}

// subjects returns an upper bound for the stream's subjects that the table has had messages of.
func (t *table) subjects() int { return len(t.entries) + len(t.markers.kept) + t.markers.dropped }

// subjectsUpTo is subjects without the entries and kept markers after a sequence.
func (t *table) subjectsUpTo(last uint64) int {
	n := t.markers.dropped
	for _, byKey := range []map[string]entry{t.entries, t.markers.kept} {
		for _, e := range byKey {
			if e.seq <= last {
				n++
			}
		}
	}
	return n
}
