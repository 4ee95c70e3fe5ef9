package engine

import (
	"math"
	"testing"
)

// Earlier versions stored this for a consumer with the highest start sequence, and then failed to start.
func TestStoredStartBeyondAllSequencesIsRead(t *testing.T) {
	t.Parallel()
	var stored changes
	stored.put(opClear, 0, math.MaxUint64-1)
	l := newLedger(terms{}, 1)
	if err := readChanges(stored.bytes(), l.apply); err != nil || l.next != maxSequence+1 {
		t.Errorf("the next sequence is %d, %v", l.next, err)
	}
}
