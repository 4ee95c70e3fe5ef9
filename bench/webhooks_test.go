package main

import "testing"

func TestBothServersPostABacklogToAWebhook(t *testing.T) {
	for _, p := range []program{reference(t), builtTrellis(t)} {
		sc := webhookScenario("small", 2000, 200)
		got, err := measure(t.Context(), sc, rawSockets{}, p, t.TempDir(), timing{})
		if err != nil || !(got.rate > 0) {
			t.Errorf("%s: %v, %v", p.name, got, err)
		}
	}
}
