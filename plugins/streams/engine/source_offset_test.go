package engine

import (
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/metalog"
)

func TestTimeOfAnOffsetCountsOnlyWithItsSequence(t *testing.T) {
	t.Parallel()
	all := make(sourceOffsets)
	replay := func(name, id string, seq uint64) {
		all.replay(&metalog.Entry{Kind: metalog.SourceOffset, Name: []byte(name), ID: []byte(id), Seq: seq})
	}
	replay("S", "id", 5)
	replay("S"+timeSuffix, "100", 5)
	if !all.covers(&SourceOffset{"S", "id", 3, 100}) || all.covers(&SourceOffset{"S", "id", 3, 101}) {
		t.Errorf("%+v does not tell a repeated message from a new one", all)
	}
	replay("S", "id", 9) // an earlier release has copied more, and kept the entry with the time
	replay("S"+timeSuffix, "100", 5)
	if len(all) != 1 || !all.covers(&SourceOffset{"S", "id", 7, 101}) {
		t.Errorf("%+v has an outdated time", all)
	}
}
