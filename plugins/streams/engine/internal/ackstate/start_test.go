package ackstate

import (
	"math"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
)

// Earlier versions stored this for a consumer with the highest start sequence, and then failed to start.
func TestStoredStartBeyondAllSequencesIsRead(t *testing.T) {
	t.Parallel()
	var stored Changes
	stored.put(opReset, 0, math.MaxUint64-1)
	l := New(Policy{}, 1)
	if err := l.Replay(stored.Bytes()); err != nil || l.next != layout.MaxSequence+1 {
		t.Errorf("the next sequence is %d, %v", l.next, err)
	}
}
