package engine

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
)

// How many subjects there are is nothing to whoever asks for the last message of one, which is how key-value stores are read.
func TestLatestOfOneSubjectMakesNoFilter(t *testing.T) {
	x := index.New(nil)
	const subjects = 10_000
	for i := range uint64(2 * subjects) {
		x.Add(i+1, fmt.Appendf(nil, "key.%d", i%subjects), 1)
	}
	q := Lookup{Select: Latest, Filters: []string{"key.9998"}}
	allocated := testing.AllocsPerRun(100, func() {
		if seqs, _, err := q.find(x, 2*subjects, nil); err != nil || len(seqs) != 1 || seqs[0] != 2*subjects-1 {
			t.Fatal(seqs, err)
		}
	})
	if literalLastLookup && allocated > 1 { // the answer
		t.Errorf("%v allocations", allocated)
	}
	q.Filters[0] = "key.none"
	if seqs, _, err := q.find(x, 2*subjects, nil); err != nil || len(seqs) != 0 {
		t.Error(seqs, err)
	}
}
