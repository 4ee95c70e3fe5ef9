package api

import "testing"

// A restore, a move and an edit of the description each send the stored configuration again.
func TestSealedConfigurationIsAcceptedAsItIsStored(t *testing.T) {
	t.Parallel()
	rules := &StreamRules{Stream: func(string) *StreamConfig { return nil }}
	for name, open := range map[string]StreamConfig{
		"counters":  {Name: "S", AllowCounter: true},
		"schedules": {Name: "S", AllowSchedules: true},
		"markers":   {Name: "S", MarkerTTL: minMarkerTTL},
	} {
		if err := open.Complete(rules); err != nil {
			t.Fatal(name, err)
		}
		sealed := open
		sealed.Sealed = true
		if err := sealed.Succeed(&open); err != nil {
			t.Fatal(name, err)
		}
		again := sealed
		if err := again.Complete(rules); err != nil || !again.Same(&sealed) {
			t.Errorf("%s: %+v became %+v, %v", name, sealed, again, err)
		}
	}
}
