package main

import "testing"

func TestBothServersCopyABacklog(t *testing.T) {
	for _, p := range []program{reference(t), builtTrellis(t)} {
		for _, way := range []copying{bySource, byForward} {
			sc := copyScenario("small", way, 500, 200)
			got, err := measure(t.Context(), sc, rawSockets{}, p, t.TempDir(), timing{})
			if err != nil || !(got.rate > 0) {
				t.Errorf("%s, way %d: %v, %v", p.name, way, got, err)
			}
		}
	}
}
