package engine

import (
	"encoding/json"
	"testing"
)

func TestRescueMarkThatRelease012HasRaisedIsReadAsItWasBefore(t *testing.T) {
	t.Parallel()
	for stored, want := range map[string]uint64{`{"RescuedTo": 2, "TrueRescuedTo": 0}`: 0, `{"RescuedTo": 2}`: 2} {
		var document streamDocument
		if err := json.Unmarshal([]byte(stored), &document); err != nil || document.rescuedTo() != want {
			t.Errorf("%s is read as %d: %v", stored, document.rescuedTo(), err)
		}
	}
}
