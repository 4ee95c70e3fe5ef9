package format

import (
	"github.com/trellismq/trellis/internal/base/rangeset"
	"github.com/trellismq/trellis/sdk/storage"
)

// Ranges is a set of sequences.
type Ranges = rangeset.Set[storage.Range]

// Overlap returns the sequences that two ranges share. If there are none, its First is above its Last.
func Overlap(a, b storage.Range) storage.Range {
	return storage.Range{First: max(a.First, b.First), Last: min(a.Last, b.Last)}
}

// Empty reports whether a range has no sequences.
func Empty(r storage.Range) bool { return r.First > r.Last }
