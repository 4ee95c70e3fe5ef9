package main

import (
	"testing"
	"time"
)

func TestBothServersLetTheUsersOfEachBackendIn(t *testing.T) {
	if testing.Short() {
		t.Skip("SKIPPED, NOTHING WAS RUN: -short leaves out what has to build trellis")
	}
	for _, p := range []program{reference(t), builtTrellis(t)} {
		for _, sc := range loginScenarios() {
			got, err := measure(t.Context(), sc, rawSockets{}, p, t.TempDir(), timing{window: 50 * time.Millisecond})
			if err != nil || !(got.rate > 0) {
				t.Errorf("%s, %s: %v, %v", sc.name, p.name, got, err)
			}
		}
	}
}
