package main

import (
	"encoding/json"
	"os/exec"
	"strings"
	"testing"
)

func TestTransformSuitePublishes200BytesOfJSON(t *testing.T) {
	t.Parallel()
	if len(orderJSON) != 200 || !json.Valid([]byte(orderJSON)) {
		t.Errorf("%d bytes: %s", len(orderJSON), orderJSON)
	}
	sent := blocks(publication{subjects: []string{"s"}, header: regionHeader, payload: orderJSON}, "", 1)
	if want := "HPUB s 24 224\r\n" + regionHeader + orderJSON + "\r\n"; string(sent[0].bytes) != want {
		t.Errorf("got %q, want %q", sent[0].bytes, want)
	}
}

func TestTransformSuiteMeasuresEveryRow(t *testing.T) {
	if testing.Short() {
		t.Skip("SKIPPED, NOTHING WAS RUN: -short leaves out what has to build trellis")
	}
	var out, log strings.Builder
	o, err := parseOptions(strings.Fields("-transforms -rounds 1 -time 20ms -warmup 0 -skip Node.js"), &log)
	if err == nil {
		o.trellis = builtTrellis(t).path
		err = bench(t.Context(), o, &out, &log)
	}
	if err != nil {
		t.Fatalf("%v\n%s", err, &log)
	}
	for _, name := range o.names() {
		if !strings.Contains(out.String(), "\n"+name) {
			t.Errorf("no row %q in:\n%s", name, &out)
		}
	}
}

func TestTransformSuiteMeasuresTheNodeService(t *testing.T) {
	if _, err := exec.LookPath("npm"); err != nil {
		t.Skip("NOT TESTED: Node.js is not installed")
	}
	checkSuite(t, "-transforms -rounds 1 -time 20ms -warmup 0 -run Node.js")
}

func TestAnUnchangedOrderFailsItsRow(t *testing.T) {
	t.Parallel()
	for _, load := range orderLoads {
		for _, job := range []string{maskJob, sumJob} {
			if load.check(job, load.order()) == nil {
				t.Errorf("%s, %s: no error", job, load.name)
			}
		}
	}
}
