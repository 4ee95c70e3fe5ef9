package seqset

import (
	"github.com/trellismq/trellis/internal/base/rangeset"
	"github.com/trellismq/trellis/sdk/storage"
)

// Set is a set of sequences. Documents store it as a JSON list of its ranges.
type Set = rangeset.Set[storage.Range]

// One returns the range of a single sequence.
func One(seq uint64) storage.Range { return storage.Range{First: seq, Last: seq} }
