package memory

import (
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

// A log that keeps its last records goes on in the memory of those that went, and one that is gone leaves next to nothing.
func TestRegionsAreUsedAgain(t *testing.T) {
	s := opened(t, `{}`)
	s.must(t, created)
	const size, kept = 100_000, 50
	used := make(map[*region]bool)
	for seq := uint64(1); seq <= 20*kept; seq++ {
		s.must(t, appended(seq, size), storage.Op{Kind: storage.TruncateBefore, Log: logID, Seq: max(seq, kept) - kept + 1})
		for _, c := range s.logs[logID].chunks {
			if c.region != nil {
				used[c.region] = true
			}
		}
	}
	if limit := 2*kept*size/regionSize + 2; len(used) > limit {
		t.Errorf("%d regions were used, want %d at most", len(used), limit)
	}
	s.must(t, storage.Op{Kind: storage.Drop, Log: logID})
	if len(s.regions.open) > 1 {
		t.Errorf("an empty store keeps %d regions", len(s.regions.open))
	}
	if _, err := s.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
}
