package main

import (
	"errors"
	"testing"
	"time"
)

func TestBothServersDeliverWhatIsPublishedOverHTTP(t *testing.T) {
	for _, p := range []program{reference(t), builtTrellis(t)} {
		for _, sc := range httpScenarios() {
			got, err := measure(t.Context(), sc, rawSockets{}, p, t.TempDir(), timing{window: 50 * time.Millisecond})
			if err != nil || !(got.rate > 0) || !(got.cpu > 0) {
				t.Errorf("%s, %s: %v, %v", sc.name, p.name, got, err)
			}
		}
	}
}

func TestRefusedHTTPRequestIsAnError(t *testing.T) {
	if testing.Short() {
		t.Skip("SKIPPED, NOTHING WAS RUN: -short leaves out what has to build trellis")
	}
	p, dir := builtTrellis(t), t.TempDir()
	front, err := prepareHTTPFront(t.Context(), &p, dir)
	if err != nil {
		t.Fatal(err)
	}
	s, err := startServer(t.Context(), p, dir)
	if err != nil {
		t.Fatal(err)
	}
	defer s.stop()
	conn, err := front.dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	forbidden := startPoster(conn, publishRequest(front.addr, s.addr, "forbidden"), new(latency).recorder())
	if err := forbidden.stop(); !errors.Is(err, errRefused) || forbidden.count() != 0 {
		t.Errorf("publishing without permission counted %d, with the error %v", forbidden.count(), err)
	}
}
